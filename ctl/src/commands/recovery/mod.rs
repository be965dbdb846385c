//! `quoratectl recovery …`

pub(super) mod finish;
mod skip_node;
mod status;

use crate::verb::verbs;

verbs! {
    /// Take single steps of a recovery; recover takes them all
    ///
    /// A cluster that was restored from a backup, or initialized without --fresh, may not know every
    /// address that is in use. It assigns no new address until every node has reported the addresses that
    /// it holds. Running pods keep theirs, and pods can be deleted.
    enum Recovery {
        Status(status::Status),
        SkipNode(skip_node::SkipNode),
        Finish(finish::Finish),
    }
}
