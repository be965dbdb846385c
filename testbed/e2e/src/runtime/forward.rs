//! Forwards connections from a machine's loopback to that of this system. Replicas without TLS listen only on loopback,
//! and a machine has its own.

use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use anyhow::{Context, Result};
use rustix::fd::AsFd;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

/// A forwarded address. It listens until it is dropped.
pub(super) struct Forward(JoinHandle<()>);

impl Forward {
    /// Forwards `address` in that network namespace to `address` in this one.
    pub(super) fn start(netns: &Path, address: SocketAddr) -> Result<Forward> {
        let listener = in_namespace(netns, move || TcpListener::bind(address))
            .with_context(|| format!("listening on {address} in {}", netns.display()))?;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        Ok(Forward(tokio::spawn(accept(listener, address))))
    }
}

/// Creates a socket in a network namespace. A socket stays where it was created: so a thread enters the namespace,
/// creates it, and ends.
pub(crate) fn in_namespace<T: Send + 'static>(
    netns: &Path,
    create: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T> {
    let file = File::open(netns).with_context(|| netns.display().to_string())?;
    let thread = std::thread::spawn(move || {
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))?;
        create()
    });
    Ok(thread
        .join()
        .map_err(|_panic| anyhow::anyhow!("the thread in the namespace panicked"))??)
}

async fn accept(listener: tokio::net::TcpListener, to: SocketAddr) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        let Ok((mut near, _)) = listener.accept().await else { continue };
        while connections.try_join_next().is_some() {}
        connections.spawn(async move {
            // If nothing listens there, the connection is closed, as a proxy does.
            let Ok(mut far) = TcpStream::connect(to).await else { return };
            for stream in [&near, &far] {
                // If this fails, the connection is only slower.
                drop(stream.set_nodelay(true));
            }
            // This ends when either side closes.
            drop(copy_bidirectional(&mut near, &mut far).await);
        });
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        self.0.abort();
    }
}
