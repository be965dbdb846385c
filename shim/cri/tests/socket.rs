//! Connects to a fake runtime over a Unix socket.

use quorate_cri::{ConnectError, connect, runtime, v1};
use quorate_testbed::cri::{Runtime, ready};

#[tokio::test]
async fn large_listings_fit_through_the_socket() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("runtime.sock");
    let fake = Runtime::serve(socket.clone()).unwrap();
    let long = "x".repeat(16 << 10);
    fake.list(&Vec::from_iter((0..600).map(|n| ready(&format!("{n}.{long}"), ""))));
    let mut client = runtime(connect(&socket).await.unwrap());
    let version = v1::VersionRequest { version: "v1".into() };
    let version = client.version(version).await.unwrap().into_inner();
    assert_eq!((version.runtime_name.as_str(), version.version.as_str()), ("fake", "v1"));
    // Larger than tonic's default limit of 4 MiB.
    let listing = v1::ListPodSandboxRequest::default();
    let listing = client.list_pod_sandbox(listing).await.unwrap().into_inner();
    assert_eq!(listing.items.len(), 600);
}

#[tokio::test]
async fn a_missing_runtime_and_a_stale_socket_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let absent = folder.path().join("absent.sock");
    let error = connect(&absent).await.unwrap_err();
    assert!(matches!(&error, ConnectError::Socket { source, .. }
        if source.kind() == std::io::ErrorKind::NotFound));
    assert!(error.to_string().contains("absent.sock"), "{error}");
    let stale = folder.path().join("stale.sock");
    drop(std::os::unix::net::UnixListener::bind(&stale).unwrap());
    let error = connect(&stale).await.unwrap_err();
    assert!(matches!(&error, ConnectError::Socket { source, .. }
        if source.kind() == std::io::ErrorKind::ConnectionRefused));
}
