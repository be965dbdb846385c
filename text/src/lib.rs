//! Reads what people type or save, and writes what they read: in the same way for the plugin, the agent and
//! `quoratectl`.
//!
//! - [`file`](mod@file): a file that an operator names; [`bounded`]: one that a program finds; [`encoding`]: its text.
//! - [`yaml`] and [`duration`] are read and written.
//! - [`words`]: plurals, short lists, and text of other people on a terminal.
//! - `view`: a result as a table, JSON or YAML.

pub mod bounded;
pub mod duration;
pub mod encoding;
pub mod file;
#[cfg(feature = "view")]
pub mod view;
pub mod words;
pub mod yaml;
