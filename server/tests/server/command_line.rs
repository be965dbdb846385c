//! Messages of the real binary for a wrong command line.

use std::process::Command;

/// After `export QUORATE_TLS_CA=...` for `quoratectl`, a replica that is started by hand gets the variables too.
#[test]
fn insecure_with_tls_variables_says_which_ones_to_unset() {
    let replica = Command::new(env!("CARGO_BIN_EXE_quorate-server"))
        .args(["--insecure", "--print-config", "--name", "quorate-0", "--data-dir", "unused"])
        .env("QUORATE_TLS_CA", "ca.crt")
        .env("QUORATE_TLS_CERT", "admin.crt")
        .env("QUORATE_TLS_KEY", "admin.key")
        .env_remove("QUORATE_INSECURE")
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&replica.stderr);
    assert_eq!(replica.status.code(), Some(1), "{message}");
    let advice = "run `unset QUORATE_TLS_CA QUORATE_TLS_CERT QUORATE_TLS_KEY`";
    assert!(message.contains(advice), "{message}");
}
