//! `quoratectl console`: pages for a browser on the operator's own machine (docs/operate/console.md).
//!
//! - `guard` refuses requests of others; `route` picks the screen, whose parameters and links are in `link`.
//! - The screens: `overview`, `pool` with its `map`, `address`, `holder` for pods and nodes, `nodes`, `live`, `search`
//!   with its `typos`, and `manual`.
//! - What they are made of: `page`, `parts`, `chart` and `timeline`.

mod address;
mod chart;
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
mod route;
mod search;
mod timeline;
mod typos;

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

use super::print_note;
use crate::cli::Cli;
use crate::cli::console::ConsoleArgs;
use crate::error::{Error, Result};
use crate::output;
use crate::session::Session;
use crate::view::Message;

/// Most connections at a time. Each has one request.
const MAX_CONNECTIONS: usize = 128;
/// Most time for a connection, beyond that of the calls to the cluster.
const CONNECTION_TIME: Duration = Duration::from_secs(20);
/// Most bytes of a request. Browsers send the cookies of all programs on this host.
const MAX_REQUEST: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
#[error("cannot listen for the browser: {0}. Choose another --port, or leave it out")]
struct CannotListen(io::Error);

pub(super) async fn run(cli: &Cli, arguments: &ConsoleArgs) -> Result<()> {
    let session = &Session::open(cli).await?;
    parts::CONNECTION.get_or_init(|| cli.connection());
    let failed = |error| Error::command(CannotListen(error));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, arguments.port.unwrap_or(0)));
    let listener = listener.await.map_err(failed)?;
    // Other users of this machine can reach the port too, and must not read with the operator's certificate.
    let root = format!("/{:032x}/", rand::random::<u128>());
    let url = format!("http://{}{root}", listener.local_addr().map_err(failed)?);
    output::write(session.output, &Message(url.clone()))?;
    print_note("The console is at this address until you press Ctrl-C.");
    if !arguments.no_browser
        && let Err(error) = open_browser(&url)
    {
        print_note(&format!("note: cannot start a browser ({error}): open the address yourself"));
    }
    let connections = stream::repeat(()).then(|()| listener.accept());
    let served =
        connections.for_each_concurrent(MAX_CONNECTIONS, async |accepted| match accepted {
            Ok((connection, _)) => serve(session, &root, connection).await,
            // Too many open files, for example: that ends when other connections do.
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        });
    served.await;
    Ok(())
}

async fn serve(session: &Session, root: &str, connection: TcpStream) {
    let service = service_fn(|request| async move {
        Ok::<_, Infallible>(Box::pin(route::answer(session, root, request.into_parts().0)).await)
    });
    let served = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(MAX_REQUEST)
        .serve_connection(TokioIo::new(connection), service);
    // The browser shows a failed request itself.
    drop(tokio::time::timeout(CONNECTION_TIME + 4 * session.budget(), served).await);
}

fn open_browser(url: &str) -> io::Result<()> {
    let usual = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let program = std::env::var_os("BROWSER").filter(|name| !name.is_empty());
    let mut browser = tokio::process::Command::new(program.unwrap_or(usual.into()));
    // A group of its own, so that Ctrl-C does not end the browser.
    browser
        .arg(url)
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    browser.spawn().map(drop)
}
