//! `quoratectl kubernetes …`

mod forget;
mod list;
mod register;

use crate::verb::verbs;

verbs! {
    /// List and register the Kubernetes clusters that use this Quorate
    enum Kubernetes {
        List(list::List),
        Register(register::Register),
        Forget(forget::Forget),
    }
}
