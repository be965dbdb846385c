//! A TCP relay in front of a replica without TLS. It holds back the end of each snapshot, so that a test can interrupt
//! a transfer that has begun and cannot finish.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use anyhow::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Only the head of a snapshot contains this: it lists the files of a database.
const MARK: &[u8] = b"MANIFEST-";
/// Bytes that pass after the mark: more than the rest of the head, and fewer than the files.
const PASSED: usize = 4_096;

/// The relay. Dropping it closes its connections.
pub(super) struct Relay {
    pub(super) address: String,
    shared: Arc<Shared>,
    _accepting: JoinSet<()>,
}

#[derive(Default)]
struct Shared {
    is_open: AtomicBool,
    held: AtomicUsize,
}

impl Relay {
    pub(super) async fn to(replica: &str) -> Result<Relay> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, shared) = (listener.local_addr()?.to_string(), Arc::<Shared>::default());
        let (replica, relaying, mut accepting) =
            (replica.to_owned(), shared.clone(), JoinSet::new());
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((near, _from)) = listener.accept().await {
                connections.spawn(relay(near, replica.clone(), relaying.clone()));
            }
        });
        Ok(Relay { address, shared, _accepting: accepting })
    }

    /// Whether the end of a snapshot is being held back on a connection that is still open.
    pub(super) fn is_holding(&self) -> bool {
        self.shared.held.load(SeqCst) > 0
    }

    /// Lets later snapshots pass.
    pub(super) fn open(&self) {
        self.shared.is_open.store(true, SeqCst);
    }
}

async fn relay(mut near: TcpStream, replica: String, shared: Arc<Shared>) -> Result<()> {
    let mut far = TcpStream::connect(replica).await?;
    near.set_nodelay(true).and(far.set_nodelay(true))?;
    let ((mut from_near, mut to_near), (mut from_far, mut to_far)) = (near.split(), far.split());
    let mut is_holding = false;
    let forward = async {
        let (mut seen, mut buffer, mut limit) = (Vec::new(), vec![0; 1 << 16], None);
        while let length @ 1.. = from_near.read(&mut buffer).await? {
            let before = seen.len();
            seen.extend_from_slice(&buffer[..length]);
            if limit.is_none() && !shared.is_open.load(SeqCst) {
                let from = before.saturating_sub(MARK.len());
                let mark = seen[from..].windows(MARK.len()).position(|bytes| bytes == MARK);
                limit = mark.map(|at| from + at + PASSED);
            }
            let end = seen.len().min(limit.unwrap_or(usize::MAX));
            to_far.write_all(seen.get(before..end).unwrap_or_default()).await?;
            if end < seen.len() && !std::mem::replace(&mut is_holding, true) {
                shared.held.fetch_add(1, SeqCst);
            }
        }
        std::io::Result::Ok(())
    };
    let ended = tokio::select! {
        ended = forward => ended,
        ended = tokio::io::copy(&mut from_far, &mut to_near) => ended.map(drop),
    };
    shared.held.fetch_sub(usize::from(is_holding), SeqCst);
    Ok(ended?)
}
