//! `quoratectl controller` against real replicas and a real API server, with the rights that the chart gives it.
//!
//! Each test checks many things, since an API server takes seconds to start. `testbed/e2e/kubernetes/` has real nodes.

mod healing;
mod names;
mod nodes;
mod objects;
mod rules;
mod site;
mod status;
mod stranded;
mod subnets;
mod switched_off;
mod tenants;
mod vm_policy;
mod workloads;
