//! `quoratectl kubernetes forget`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_core::view::Message;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use crate::verb::Verb;

/// Delete the registration of a Kubernetes cluster that no longer exists
///
/// Its tokens stop working, and another cluster can take its name. Its nodes keep their addresses until node
/// retire, and their certificates until certs revoke. A chart that still runs registers it again.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl kubernetes forget east")]
pub(crate) struct Forget {
    /// Its name
    #[arg(value_name = "NAME")]
    cluster: String,
}

impl Verb for Forget {
    async fn run(self, options: &Options) -> Result<()> {
        let session = connect(options).await?;
        let request = v1::ForgetClusterRequest { name: self.cluster.clone() };
        let answer = session.client.forget_cluster(request, session.budget()).await;
        answer.map_err(Error::call("the registration was not deleted"))?;
        output::write(
            session.output,
            &Message(format!("Kubernetes cluster {} is no longer registered", self.cluster)),
        )
    }
}
