//! What declared pools and reservations would change.

use std::fmt;
use std::sync::Arc;

use crate::model::command::{PoolSpec, ReservationSpec};
use crate::model::record::{Pool, Reservation};
use crate::model::types::PoolKey;

/// Most objects that the text of a plan names.
const NAMED: usize = 10;

/// What a `Declaration` changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Changes of pools.
    pub pools: Vec<Change<Pool, PoolSpec>>,
    /// The pools among them that move, each with the pool that gets its old network.
    pub moves: Vec<(PoolKey, PoolKey)>,
    /// Changes of reservations.
    pub reservations: Vec<Change<Reservation, ReservationSpec>>,
    /// Objects that are not pruned, each with the reason.
    pub kept: Vec<(String, &'static str)>,
    /// Number of declared objects that are stored as they are declared.
    pub unchanged: u64,
}

/// The change of a stored record `R` to the definition `S`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<R, S> {
    /// The object is new.
    Create(S),
    /// The object gets another definition.
    Update(Arc<R>, S),
    /// The object is pruned.
    Delete(Arc<R>),
}

impl<R, S> Change<R, S> {
    /// The stored record.
    pub fn before(&self) -> Option<&R> {
        match self {
            Change::Create(_) => None,
            Change::Update(old, _) | Change::Delete(old) => Some(old),
        }
    }

    /// The new definition.
    pub fn after(&self) -> Option<&S> {
        match self {
            Change::Create(spec) | Change::Update(_, spec) => Some(spec),
            Change::Delete(_) => None,
        }
    }

    fn sign(&self) -> char {
        match self {
            Change::Create(_) => '+',
            Change::Update(..) => '~',
            Change::Delete(_) => '-',
        }
    }
}

impl Change<Pool, PoolSpec> {
    /// The pool that changes.
    pub fn key(&self) -> &PoolKey {
        match self {
            Change::Create(spec) => &spec.key,
            Change::Update(old, _) | Change::Delete(old) => &old.spec.key,
        }
    }
}

impl Plan {
    /// Numbers of created, updated and deleted objects.
    pub fn counts(&self) -> [u64; 3] {
        let signs =
            self.pools.iter().map(Change::sign).chain(self.reservations.iter().map(Change::sign));
        ['+', '~', '-'].map(|wanted| signs.clone().map(|sign| u64::from(sign == wanted)).sum())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [created, changed, deleted] = self.counts();
        write!(f, "{created} created, {changed} changed, {deleted} deleted")?;
        let pools =
            self.pools.iter().map(|change| format!("{}pool {}", change.sign(), change.key()));
        let reservations = self.reservations.iter().filter_map(|change| {
            let spec = change.after().or(change.before().map(|old| &old.spec))?;
            Some(format!("{}{spec}", change.sign()))
        });
        let mut all = pools.chain(reservations);
        for (position, text) in all.by_ref().take(NAMED).enumerate() {
            write!(f, "{} {text}", if position == 0 { ':' } else { ',' })?;
        }
        all.next().map_or(Ok(()), |_| f.write_str(", ..."))
    }
}
