//! Invalid new files are logged.

use std::cell::RefCell;
use std::io::Write;
use std::time::{Duration, Instant};

use quorate_testbed::certificates::{Authority, DAY, Leaf};
use quorate_tls::{Client, Server};

use crate::support::{Folder, lasting, lasts, met, until};

thread_local! {
    static LOG: RefCell<Vec<u8>> = RefCell::default();
}

/// The log of the current thread. Other tests of this process have their own.
struct Log;

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        LOG.with_borrow_mut(|log| log.write(bytes))
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Log {
    /// The subscriber is global, since `tracing` caches for the whole process whether a log line is enabled.
    fn install() -> Log {
        tracing_subscriber::fmt().with_ansi(false).with_writer(|| Log).init();
        tracing::callsite::rebuild_interest_cache();
        Log
    }

    fn lines(&self, of: &str) -> usize {
        LOG.with_borrow(|log| {
            String::from_utf8_lossy(log).lines().filter(|line| line.contains(of)).count()
        })
    }
}

#[tokio::test]
async fn what_cannot_be_used_changes_nothing_and_is_said_once() {
    const LOUD: &str = "ERROR";
    let authority = Authority::new();
    let folder = Folder::new(&authority.pem, &lasting(&authority, 1));
    let server = Server::new(folder.files.source()).unwrap();
    let client = Client::new(&authority.named("quorate://node/*").inline(&authority.pem)).unwrap();
    let log = Log::install();

    let good = lasting(&authority, 7);
    let expired = Leaf { uris: &["quorate://peer/a"], valid: (-DAY, -60), ..Leaf::default() };
    let half = good.certificate.len() / 2;
    let breaks: [&dyn Fn(); 7] = [
        // Incomplete.
        &|| std::fs::write(&folder.files.certificate, &good.certificate[..half]).unwrap(),
        // Certificate and key that do not belong together.
        &|| std::fs::write(&folder.files.certificate, &good.certificate).unwrap(),
        &|| folder.write(&authority.pem, &authority.sign(&expired)),
        &|| folder.write(&Authority::new().pem, &good),
        // Valid, but with another identity.
        &|| folder.write(&authority.pem, &authority.named("quorate://peer/b")),
        &|| folder.write(&authority.pem, &authority.named("quorate://admin/a")),
        &|| std::fs::remove_file(&folder.files.ca).unwrap(),
    ];
    for (position, damage) in breaks.into_iter().enumerate() {
        damage();
        let started = Instant::now();
        while log.lines(LOUD) <= position {
            assert!(lasts(1, met(&client, &server).await.unwrap().1));
            assert!(started.elapsed() < Duration::from_secs(30), "break {position} was not said");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(log.lines(LOUD), position + 1);
    }
    // The files are read again, and the same error is not logged twice.
    let started = Instant::now();
    while started.elapsed() < Duration::from_millis(2_500) {
        met(&client, &server).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(log.lines(LOUD), 7);
    folder.write(&authority.pem, &good);
    until(&client, &server, |_, server| lasts(7, server)).await;
    assert_eq!((log.lines("certificate replaced"), log.lines(LOUD)), (1, 7));
}
