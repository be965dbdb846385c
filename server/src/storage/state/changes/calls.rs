//! A copy of the operators' calls, with a limit of its own.

use quorate_proto::v1;
use quorate_state::State;

use super::{ChangeLog, Filter, Page, Unsaved};
use crate::codec::view;
use crate::storage::keys::EventLog;
use crate::storage::volume::Database;
use crate::storage::{Line, LoadError, Options, StateMachine};

/// Most calls, counted like `--history-limit`: a thousand a day for 90 days.
const LIMIT: u64 = 100_000;
/// The call that says where a backup was stored.
const RECORD_BACKUP: &str = "RecordBackup";

#[derive(Debug)]
pub(in super::super) struct CallLog(pub(super) ChangeLog);

impl Default for CallLog {
    fn default() -> CallLog {
        CallLog(ChangeLog::empty(EventLog::Calls))
    }
}

impl CallLog {
    /// Reads the log. If old data has none, its calls are only among the `changes`, and count as dropped here.
    pub(in super::super) fn load(
        db: &dyn Database,
        changes: &ChangeLog,
    ) -> Result<CallLog, LoadError> {
        if let Some(stored) = ChangeLog::stored(db, EventLog::Calls)? {
            return Ok(CallLog(stored));
        }
        let mut log = CallLog::default();
        if let Some(last) = changes.closed.back() {
            log.0.head.dropped = Some(view::revision(last.last().revision));
            log.0.head.dropped_wall_ms = last.summary.latest_wall_ms;
        }
        Ok(log)
    }

    /// Appends the call of the command that `state` has just applied, if it has one.
    pub(in super::super) fn append(
        &mut self,
        call: Option<v1::Event>,
        state: &State,
        options: &Options,
    ) {
        if let Some(call) = &call
            && call.operation.iter().any(|it| it.method == RECORD_BACKUP && it.reason.is_empty())
        {
            self.0.head.last_backup = Some(call.clone());
        }
        self.0.append(
            call.into_iter(),
            state,
            &Options { history_limit: LIMIT, ..options.clone() },
        );
    }

    /// Takes what has changed since the last call.
    pub(in super::super) fn take(&mut self) -> Unsaved {
        self.0.take()
    }

    pub(in super::super) fn written(&mut self, saved: &Unsaved) {
        self.0.written(saved);
    }
}

impl StateMachine {
    /// Fills the last page of a search for calls with those that the log of changes has dropped. `end` and `size` are
    /// those of that search. Blocks.
    pub fn add_older_calls(
        &self,
        mut page: Page,
        filter: &Filter,
        (end, size): (Option<Line>, usize),
    ) -> Result<Page, LoadError> {
        let start = self.start_of(EventLog::Calls);
        let has_more = page.start.dropped.is_some()
            && start.oldest.is_some_and(|oldest| Some(oldest) <= page.start.dropped);
        if filter.kinds != [v1::EventKind::Operation] || !has_more {
            return Ok(page);
        }
        page.start = start;
        if page.next.is_none() {
            let (end, left) = (page.events.last().map(Line::of).or(end), size - page.events.len());
            let older =
                self.search(EventLog::Calls, |_state| ()).0.before(filter, end, left.max(1))?;
            if left == 0 {
                page.next = end.filter(|_| !older.events.is_empty() || older.next.is_some());
            } else {
                page.events.extend(older.events);
                page.next = older.next;
            }
        }
        Ok(page)
    }

    /// When the last backup was recorded, and its place.
    pub fn last_backup(&self) -> Option<(u64, String)> {
        let call = self.shared.memory.read().calls.0.head.last_backup.clone()?;
        Some((call.wall_ms, call.operation?.arguments))
    }
}
