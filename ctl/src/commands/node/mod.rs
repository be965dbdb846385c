//! `quoratectl node …`

mod accept;
mod first_report;
mod invite;
mod label;
mod list;
mod rehearsal;
mod retire;
mod show;

use crate::verb::verbs;

verbs! {
    /// List, label, invite, retire and accept nodes
    enum Node {
        List(list::List),
        Show(show::Show),
        Label(label::Label),
        Invite(invite::Invite),
        Retire(retire::Retire),
        Accept(accept::Accept),
    }
}
