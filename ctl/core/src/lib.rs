//! What the verbs of `quoratectl`, its console and its hooks share.
//!
//! In reading order:
//! - [`options`]: the flags that every verb takes; [`parse`]: single values of the command line; [`time`]: the clock.
//! - [`declared`]: the keys of a pool and of a reservation, in a file or in an object of Kubernetes.
//! - [`session`]: the client that is made from them; [`query`]: reads of the cluster; [`replicas`]: calls of a recovery.
//! - [`view`]: results that several verbs show; [`output`]: writes results; [`confirm`]: asks the operator.
//! - [`error`]: error messages and exit codes.
//! - [`doctor`]: checks a cluster; [`initialize`]: initializes one; [`certs`]: a certificate authority.
//!
//! Only results go to stdout; notes and errors go to stderr. Retries are up to `quorate-client`.

pub mod certs;
pub mod confirm;
pub mod declared;
pub mod doctor;
pub mod error;
pub mod initialize;
pub mod limits;
pub mod options;
pub mod output;
pub mod parse;
pub mod query;
pub mod replicas;
pub mod session;
pub mod time;
pub mod view;
