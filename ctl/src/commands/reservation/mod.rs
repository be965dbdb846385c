//! `quoratectl reservation …`

pub(crate) mod create;
mod delete;
mod list;
pub(crate) mod view;

use crate::verb::verbs;

verbs! {
    /// Keep addresses back, or reserve them for a pod
    enum Reservation {
        List(list::List),
        Create(create::Create),
        Delete(delete::Delete),
    }
}
