//! The documents against the repository and the programs.

mod architecture;
mod book;
mod imports;
mod reference;
mod runbook;
