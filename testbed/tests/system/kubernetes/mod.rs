//! `quoratectl` with a kubeconfig and as the chart's hooks, against real replicas and a scripted API server.
//!
//! The server can fail at any write and be slow. `testbed/e2e/kubernetes/` has the same with a real one, and its
//! access rules.

mod certificates;
mod connect;
mod enrolment;
mod hooks;
pub(crate) mod site;
