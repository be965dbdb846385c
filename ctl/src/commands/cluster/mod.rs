//! `quoratectl cluster …`

mod init;
mod status;
mod upgrade;
mod version;

use crate::verb::verbs;

verbs! {
    /// Initialize the cluster and show the status of its replicas
    enum Cluster {
        Status(status::Status),
        Init(init::Init),
        Version(version::Version),
        Upgrade(upgrade::Upgrade),
    }
}
