//! `quoratectl kubernetes …`

mod forget;
mod list;
mod objects;
mod register;

use crate::verb::verbs;

verbs! {
    /// List and register Kubernetes clusters; print Pool objects
    enum Kubernetes {
        List(list::List),
        Register(register::Register),
        Forget(forget::Forget),
        Objects(objects::Objects),
    }
}
