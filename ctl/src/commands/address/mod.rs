//! `quoratectl address …`

pub(crate) mod entries;
mod list;
mod release;
mod show;

use crate::verb::verbs;

verbs! {
    /// Show who holds which address; release one that is stuck
    enum Address {
        List(list::List),
        Show(show::Show),
        Release(release::Release),
    }
}
