//! `quoratectl certs …`

mod files;
mod init;
mod issue;
mod secrets;
mod show;
mod view;

use crate::verb::verbs;

verbs! {
    /// Create and inspect certificates; needs no cluster
    enum Certs {
        Init(init::Init),
        Issue(issue::Issue),
        Show(show::Show),
        Secrets(secrets::Secrets),
    }
}
