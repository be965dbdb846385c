//! Tests of reconciliation and ledger reports.
//!
//! - [`rules`], [`claims`]: tables of cases; [`guard`] and [`visibility`]: state that lasts between passes.
//! - [`worlds`]: the rules with random input, and random histories of a node.
//! - [`passes`]: whole passes with a fake runtime and a fake cluster; [`report`]: ledger reports.
//! - [`support`]: a node's folder, with a fake cluster and fake runtimes.

mod claims;
mod guard;
mod passes;
mod report;
mod rules;
mod support;
mod visibility;
mod worlds;
