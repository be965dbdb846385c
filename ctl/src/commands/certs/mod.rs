//! `quoratectl certs …`

pub(super) mod confirm;
mod files;
mod init;
mod issue;
mod node_authority;
mod renew;
mod revoke;
mod revoked;
mod secrets;
mod show;
mod view;

use crate::verb::verbs;

verbs! {
    /// Create, renew, inspect and revoke certificates
    enum Certs {
        Init(init::Init),
        Issue(issue::Issue),
        Renew(renew::Renew),
        NodeAuthority(node_authority::NodeAuthority),
        Show(show::Show),
        Secrets(secrets::Secrets),
        Revoke(revoke::Revoke),
        Revoked(revoked::Revoked),
        Confirm(confirm::Confirm),
    }
}
