//! Checks that the released binaries do not contain the deliberate bugs of `quorate-jepsen planted`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::Binaries;

/// Environment variable that selects a bug. Its name only appears in binaries that contain the bugs.
const MARK: &str = "QUORATE_PLANTED_BUG";

fn contains_bugs(binary: &Path) -> Result<bool> {
    let bytes = std::fs::read(binary).with_context(|| binary.display().to_string())?;
    // Otherwise the search below would never find anything.
    ensure!(bytes.starts_with(b"\x7fELF"), "{} is not an ELF program", binary.display());
    Ok(String::from_utf8_lossy(&bytes).contains(MARK))
}

#[test]
fn the_released_binaries_contain_no_planted_bug() -> Result<()> {
    let binaries = Binaries::find()?;
    for binary in [binaries.server(), binaries.plugin()] {
        assert!(!contains_bugs(&binary)?, "{} contains planted bugs", binary.display());
    }
    // `quorate-jepsen` uses the variable, so the search must find it there.
    assert!(contains_bugs(Path::new(env!("CARGO_BIN_EXE_quorate-jepsen")))?);
    Ok(())
}
