//! The integration tests of `quorate-jepsen`. They are one binary, because each binary costs a link.

mod as_root;
mod history;
mod planted;
mod stored_run;
