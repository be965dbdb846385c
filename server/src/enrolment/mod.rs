//! What replicas need for enrolment (docs/develop/enrolment.md). The state decides who may enrol.
//!
//! - [`authority`]: signs the keys of nodes.
//! - `rate`: the limit for callers without a certificate.
//! - `token`: verifies service account tokens, and makes join tokens.
//! - `signature`: the algorithms of those tokens.

pub mod authority;
pub(crate) mod rate;
mod signature;
pub(crate) mod token;
