//! The program of `make fuzz`. The variable `QUORATE_FUZZ` names its target, because libFuzzer takes the arguments.

#![no_main]

use std::sync::LazyLock;

use quorate_fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let wanted = std::env::var("QUORATE_FUZZ").unwrap_or_default();
    let found = TARGETS.iter().find(|(name, _)| *name == wanted);
    found.expect("QUORATE_FUZZ must name a folder of testbed/fuzz/inputs").1
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    TARGET(input);
});
