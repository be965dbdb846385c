//! The integration tests of `quorate-jepsen`. They are one binary, because each binary costs a link.

mod history;
mod lab;
mod network_faults;
mod planted;
mod stored_run;
