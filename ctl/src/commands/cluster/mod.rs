//! `quoratectl cluster …`

mod init;
mod status;
mod upgrade;
mod version;

use crate::verb::verbs;

verbs! {
    /// Show the cluster's status; initialize or upgrade it
    enum Cluster {
        Status(status::Status),
        Init(init::Init),
        Version(version::Version),
        Upgrade(upgrade::Upgrade),
    }
}
