//! Pools are created, resized, drained and deleted, and ranges are reserved, while clients allocate and release.
//!
//! There are a few networks, each with one pool at a time. When a pool is deleted, a new one with another name follows.
//! No name is used twice, so it is always clear which pool an address was assigned from. One more pool spans all
//! networks. Nobody allocates from it; its listing shows all owners, including those of deleted pools.
//!
//! - `operator`: changes pools and reservations.
//! - `tenant`: a node that allocates and is not notified of changes.

use self::names::{NETWORKS, SPANNING};
use self::operator::Operator;
use self::tenant::Tenant;
use super::definition::{Generator, Workload};
use super::pools;
use crate::checker;
use crate::client::drive::drive;
use crate::history::call::Pool;

mod names;
mod operator;
mod tenant;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "admin",
    about: "pools are created, resized, drained and deleted, and ranges reserved, while clients allocate",
    rate: 60,
    prepare: |setting| Box::pin(pools::create(setting, vec![spanning_pool()])),
    drive: |setting| Box::pin(drive(setting, generators(setting.plan.option("tenants", TENANTS)))),
    finish: |setting| Box::pin(pools::list(setting, vec![spanning_pool()])),
    checkers: &[checker::admin::check, checker::reads::check, checker::ownership::check],
};

/// Default number of clients that allocate.
const TENANTS: u64 = 8;
/// Number of operators. Each network has its own, so that only one operator changes a pool.
const OPERATORS: u32 = NETWORKS;

/// The pool that spans all networks.
pub fn spanning_pool() -> Pool {
    Pool { name: SPANNING.to_owned(), cidr: "10.61.0.0/16".to_owned(), ..Pool::default() }
}

/// Creates the clients: an operator for each network, and nodes that allocate.
pub fn generators(tenants: u64) -> Vec<Box<dyn Generator>> {
    let operators = (0..OPERATORS)
        .map(|network| Box::new(Operator::new(network, tenants)) as Box<dyn Generator>);
    let tenants = (0..tenants).map(|number| Box::new(Tenant::new(number)) as Box<dyn Generator>);
    operators.chain(tenants).collect()
}
