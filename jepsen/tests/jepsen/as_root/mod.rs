//! Tests that need root. They are ignored unless asked for: `cargo test -p quorate-jepsen -- --ignored as_root`.

mod lab;
mod network_faults;

#[track_caller]
fn require_root() {
    assert!(
        rustix::process::geteuid().is_root(),
        "this test creates namespaces, links and disks, which needs root. Run it as root, or leave it out with `--skip as_root`."
    );
}
