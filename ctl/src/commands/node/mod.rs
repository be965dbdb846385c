//! `quoratectl node …`

mod accept;
mod invite;
mod list;
mod retire;
mod show;

use crate::verb::verbs;

verbs! {
    /// List and invite nodes; retire dead ones, accept replaced ones
    enum Node {
        List(list::List),
        Show(show::Show),
        Invite(invite::Invite),
        Retire(retire::Retire),
        Accept(accept::Accept),
    }
}
