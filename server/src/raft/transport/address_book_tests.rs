//! Tests of the address book, with a resolver and a network of their own.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc;

use super::super::lookup::Resolve;
use super::*;
use crate::storage::Disk;
use crate::storage::volume::real::LocalDisk;

const ADDRESS: &str = "q1.test:7600";
/// Only a test that fails waits this long.
const PATIENCE: Duration = Duration::from_secs(20);
/// An IP address that drops all packets.
const SILENT: u8 = 9;

fn ip(host: u8) -> SocketAddr {
    ([127, 0, 0, host], 7600).into()
}

fn finds(hosts: &'static [u8]) -> Resolve {
    Arc::new(|_| Ok(hosts.iter().copied().map(ip).collect()))
}

fn refuses() -> Resolve {
    Arc::new(|_| Err(io::Error::other("refused")))
}

/// A data folder, in which q1 is remembered at that host.
fn folder(remembered: Option<u8>) -> (tempfile::TempDir, PeerFile) {
    let folder = tempfile::tempdir().unwrap();
    let file = PeerFile::on(&Disk::open(Arc::new(LocalDisk), folder.path(), "q0", 1).unwrap());
    if let Some(host) = remembered {
        file.write(&[answer(host)]).unwrap();
    }
    (folder, file)
}

fn answer(host: u8) -> LastAnswer {
    LastAnswer { name: "q1".to_owned(), address: ADDRESS.to_owned(), at: ip(host) }
}

fn start(file: &PeerFile, resolve: Resolve) -> Arc<AddressBook> {
    let book = AddressBook { lookups: Lookups::with(resolve), ..AddressBook::default() };
    book.keep_in(file.clone());
    Arc::new(book)
}

/// Connects to q1, which answers at these hosts.
async fn connect(book: &Arc<AddressBook>, hosts: &[u8]) -> Result<SocketAddr, String> {
    let attempt = async |at| {
        if at == ip(SILENT) {
            std::future::pending::<()>().await;
        }
        let is_there = hosts.iter().any(|host| ip(*host) == at);
        if is_there { Ok(at) } else { Err("another replica".into()) }
    };
    let connected = timeout(PATIENCE, book.connect("q1", ADDRESS, attempt)).await.unwrap();
    connected.map_err(|error| error.to_string())
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let held = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, held).await.unwrap();
}

async fn until_stored(file: &PeerFile, host: u8) {
    until(async || file.read().is_ok_and(|stored| stored == [answer(host)])).await;
}

#[tokio::test]
async fn the_remembered_address_is_used_if_dns_does_not_lead_to_the_peer() {
    let (_folder, file) = folder(Some(1));
    for resolve in [refuses(), finds(&[]), finds(&[2]), finds(&[SILENT]), finds(&[SILENT, 2, 3])] {
        let book = start(&file, resolve);
        assert_eq!(connect(&book, &[1]).await, Ok(ip(1)));
        assert_eq!(book.failed_lookups(), BTreeMap::new(), "it waits for nothing");
    }
}

#[tokio::test]
async fn a_peer_that_moved_is_remembered_at_its_new_address() {
    for (old, hosts) in [(1, &[2][..]), (SILENT, &[2])] {
        let (_folder, file) = folder(Some(old));
        let book = start(&file, finds(&[2]));
        until(async || book.lookups.get(ADDRESS, PATIENCE).await.failure.is_none()).await;
        assert_eq!(connect(&book, hosts).await, Ok(ip(2)));
        until_stored(&file, 2).await;
    }
    assert_eq!(candidates(vec![ip(2)], Some(ip(1))), [ip(2), ip(1)]);
    assert_eq!(candidates(vec![ip(2), ip(1)], Some(ip(1))), [ip(1), ip(2)]);
}

#[tokio::test]
async fn a_lookup_that_hangs_is_not_repeated_and_its_late_result_is_used() {
    let (_folder, file) = folder(Some(1));
    let (release, released) = mpsc::channel();
    let (released, lookups) = (Mutex::new(released), Arc::new(AtomicUsize::new(0)));
    let counted = lookups.clone();
    let hangs = move |_: &str| {
        counted.fetch_add(1, SeqCst);
        released.lock().recv().map_err(io::Error::other)
    };
    let book = start(&file, Arc::new(hangs));
    let began = Instant::now();
    while began.elapsed() < 2 * LONG_PATIENCE {
        assert_eq!(connect(&book, &[1]).await, Ok(ip(1)));
    }
    assert_eq!(lookups.load(SeqCst), 1);
    let error = connect(&book, &[2]).await.unwrap_err();
    assert!(error.contains("DNS lookup of q1.test:7600 failed (no answer in time)"), "{error}");
    release.send(vec![ip(2)]).unwrap();
    until(async || connect(&book, &[2]).await == Ok(ip(2))).await;
}

#[tokio::test]
async fn an_address_of_another_replica_is_not_used_and_the_lookup_is_reported() {
    let (_folder, file) = folder(Some(1));
    let book = start(&file, refuses());
    let error = connect(&book, &[2]).await.unwrap_err();
    assert!(error.contains("DNS lookup") && error.contains("last known IP address"), "{error}");
    assert!(book.failed_lookups()["q1"].contains(ADDRESS));
}

#[tokio::test]
async fn an_address_is_not_remembered_for_another_name_or_host() {
    let (_folder, file) = folder(Some(1));
    let book = start(&file, refuses());
    for (name, address) in [("q2", ADDRESS), ("q1", "new.test:7600")] {
        assert!(book.connect(name, address, async |at| Ok(at)).await.is_err(), "{name} {address}");
    }
}

#[tokio::test]
async fn a_missing_or_damaged_file_is_written_again() {
    for content in [None, Some(""), Some("QUORPEER and then some rubbish")] {
        let (_folder, file) = folder(None);
        if let Some(content) = content {
            std::fs::write(file.path(), content).unwrap();
        }
        let error = connect(&start(&file, refuses()), &[1]).await.unwrap_err();
        assert!(error.starts_with("the DNS lookup of q1.test:7600 failed"), "{error}");
        let book = start(&file, finds(&[1]));
        until(async || connect(&book, &[1]).await.is_ok()).await;
        until_stored(&file, 1).await;
    }
}

#[tokio::test]
async fn a_write_that_failed_is_repeated_at_the_next_connection() {
    let (_folder, file) = folder(None);
    std::fs::create_dir(file.path()).unwrap();
    let book = start(&file, finds(&[1]));
    until(async || connect(&book, &[1]).await.is_ok() && book.remembered.lock().is_unsaved).await;
    std::fs::remove_dir(file.path()).unwrap();
    assert_eq!(connect(&book, &[1]).await, Ok(ip(1)));
    until_stored(&file, 1).await;
}
