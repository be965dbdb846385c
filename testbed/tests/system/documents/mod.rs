//! The documents against the repository and the programs.

mod architecture;
mod imports;
mod runbook;
