//! `quoratectl certs confirm`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::view::Message;
use quorate_ctl_core::{output, query};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_tls::UNCONFIRMED;

use crate::verb::Verb;

/// What is left to do after a recovery that has made certificates wait.
pub(crate) const TO_CONFIRM: &str = "Repeat your lost revocations, and then run `quoratectl certs confirm`. Until then, the \
                                     other certificates of admins, viewers and backup jobs are refused.";

/// Accept the certificates of people and tools again after a recovery
///
/// A recovery loses the revocations that are newer than its backup. So only the admin who has finished it is let in.
/// Repeat these revocations first: certs revoked shows those that have survived.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl certs confirm")]
pub(crate) struct Confirm {}

impl Verb for Confirm {
    async fn run(self, options: &Options) -> Result<()> {
        let session = connect(options).await?;
        let revocations = query::revocations(&session).await?.revocations;
        if revocations.iter().any(|it| it.subject == UNCONFIRMED) {
            let request =
                v1::RevokeRequest { subject: UNCONFIRMED.into(), undo: true, ..Default::default() };
            let answer = session.client.revoke(request, session.budget()).await;
            answer.map_err(Error::call("the certificates were not confirmed"))?;
        }
        output::write(
            session.output,
            &Message("all certificates that are not revoked work".to_owned()),
        )
    }
}
