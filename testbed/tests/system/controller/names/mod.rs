//! DNS names: the EndpointSlices that the controller writes. `testbed/e2e/kubernetes/` also has CoreDNS.
//!
//! Most controllers here have a minute between full rounds, so that only their watches can explain what happens.

mod faults;
mod pods;
mod services;
mod shop;
mod sizes;
