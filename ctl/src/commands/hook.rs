//! `quoratectl hook …`, whose jobs are in `quorate-ctl-kube`.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::hook::{self, HookArgs};

use crate::verb::Verb;

impl Verb for HookArgs {
    async fn run(self, options: &Options) -> Result<()> {
        hook::run(options, &self).await
    }
}
