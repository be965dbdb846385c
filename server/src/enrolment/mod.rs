//! The cryptography of enrolment (docs/develop/enrolment.md). The state decides who may enrol.
//!
//! - [`authority`]: signs the keys of nodes.
//! - `token`: verifies service account tokens, and makes join tokens.
//! - `signature`: the algorithms of those tokens.

pub mod authority;
mod signature;
pub(crate) mod token;
