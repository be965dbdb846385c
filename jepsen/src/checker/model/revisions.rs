//! The lowest log position that an operation can have: after every position that was answered before the
//! operation began, because everything that is answered, even to a stale read, is committed by then.

use crate::history::call::Revision;
use crate::history::event::Nanos;
use crate::history::operation::Operation;

/// Position before the first log entry.
pub(crate) const BEGINNING: Revision = Revision { index: 0, position: 0 };

/// The highest log position that was answered before an operation began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Acknowledged {
    /// `BEGINNING` if nothing was answered.
    pub(crate) revision: Revision,
    /// Index into the operations of the one that was answered with this position.
    pub(crate) by: Option<usize>,
}

/// One entry per operation, in the same order (which must be that of their start times).
pub(crate) fn acknowledged_before(operations: &[Operation]) -> Vec<Acknowledged> {
    let answered = |(at, operation): (usize, &Operation)| {
        let revision = operation.answer()?.revision()?;
        Some((operation.ended?, Acknowledged { revision, by: Some(at) }))
    };
    let mut answers: Vec<(Nanos, Acknowledged)> =
        operations.iter().enumerate().filter_map(answered).collect();
    answers.sort_unstable();
    let mut answers = answers.into_iter().peekable();
    let mut most = Acknowledged { revision: BEGINNING, by: None };
    let known = |operation: &Operation| {
        while let Some((_, one)) = answers.next_if(|(ended, _)| *ended < operation.began) {
            if one.revision > most.revision {
                most = one;
            }
        }
        most
    };
    operations.iter().map(known).collect()
}
