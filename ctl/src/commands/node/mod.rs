//! `quoratectl node …`

mod accept;
mod list;
mod retire;
mod show;

use crate::verb::verbs;

verbs! {
    /// List nodes; retire dead ones, accept replaced ones
    enum Node {
        List(list::List),
        Show(show::Show),
        Retire(retire::Retire),
        Accept(accept::Accept),
    }
}
