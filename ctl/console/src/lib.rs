//! `quoratectl console`: pages for a browser on the operator's own machine (docs/operate/console.md).
//!
//! - `guard` refuses requests of others; `route` picks the screen, whose parameters and links are in `link`.
//! - The screens: `overview` with its `findings`, `pool` with its `map`, `address`, `holder` for pods and nodes, `nodes`, `live`, `search`
//!   with its `typos`, and `manual`.
//! - What they are made of: `page`, `parts`, `chart` and `timeline`.

mod address;
mod chart;
mod findings;
mod guard;
mod holder;
mod link;
mod live;
mod manual;
mod map;
mod nodes;
mod overview;
mod page;
mod parts;
mod pool;
mod pools;
mod route;
mod search;
mod timeline;
mod typos;

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use tokio::net::{TcpListener, TcpStream};

use crate::guard::Door;

/// Most connections at a time. Each has one request.
const MAX_CONNECTIONS: usize = 128;
/// Most time for a connection, beyond that of the calls to the cluster.
const CONNECTION_TIME: Duration = Duration::from_secs(20);
/// Most bytes of a request. Browsers send the cookies of all programs on this host.
const MAX_REQUEST: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
#[error("cannot listen for the browser: {0}. Choose another --port, or leave it out")]
struct CannotListen(io::Error);

impl PartError for CannotListen {}

/// A console that listens for a browser.
pub struct Console {
    listener: TcpListener,
    door: Door,
    /// The address of its first page.
    pub url: String,
    /// An address that leads there once. It is for the arguments of a browser, which other users can read.
    pub ticket_url: String,
}

impl Console {
    /// Listens on loopback, on any free port if `port` is 0. The commands that pages show get the connection of `options`.
    pub async fn listen(options: &Options, port: u16) -> Result<Console> {
        parts::CONNECTION.get_or_init(|| options.connection());
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(CannotListen)?;
        let (address, door) = (listener.local_addr().map_err(CannotListen)?, Door::new());
        let [url, ticket_url] =
            [&door.root, &door.ticket].map(|path| format!("http://{address}{path}"));
        Ok(Console { listener, door, url, ticket_url })
    }

    /// Answers requests for ever.
    pub async fn run(&self, session: &Session) {
        let connections = stream::repeat(()).then(|()| self.listener.accept());
        let served =
            connections.for_each_concurrent(MAX_CONNECTIONS, async |accepted| match accepted {
                Ok((connection, _)) => serve(session, &self.door, connection).await,
                // Too many open files, for example: that ends when other connections do.
                Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
            });
        served.await;
    }
}

async fn serve(session: &Session, door: &Door, connection: TcpStream) {
    let service = service_fn(|request| async move {
        Ok::<_, Infallible>(Box::pin(route::answer(session, door, request.into_parts().0)).await)
    });
    let served = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(MAX_REQUEST)
        .serve_connection(TokioIo::new(connection), service);
    // The browser shows a failed request itself.
    drop(tokio::time::timeout(CONNECTION_TIME + 4 * session.budget(), served).await);
}
