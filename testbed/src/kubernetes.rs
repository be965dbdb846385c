//! A fake Kubernetes API: one store of objects, and the programs that reach it.
//!
//! - [`api`]: the objects, the rules of the API server for changing them, and the faults that tests script.
//! - [`http`]: the API for a kubeconfig, with port-forwards; [`kubectl`]: the API for a program that runs `kubectl`.
//! - [`whereabouts`]: a model of the plugin that keeps its addresses there.
//! - [`real`]: not the fake but `kube-apiserver`, for what needs watches and CRDs.

pub mod api;
pub mod http;
pub mod kubectl;
pub mod real;
pub mod tokens;
pub mod whereabouts;
