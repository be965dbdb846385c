//! `quoratectl` with a kubeconfig and as the chart's hooks, against real replicas and a scripted API server.
//!
//! The server can fail at any write and be slow. `testbed/e2e/kubernetes/` has the same with a real one, and its
//! access rules.

#[path = "kubernetes/api.rs"]
mod api;
#[path = "kubernetes/certificates.rs"]
mod certificates;
#[path = "kubernetes/connect.rs"]
mod connect;
#[path = "kubernetes/hooks.rs"]
mod hooks;
#[path = "kubernetes/site.rs"]
mod site;
