//! `quoratectl controller`, whose work is in `quorate-ctl-kube`.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::controller::{self, ControllerArgs};

use crate::verb::Verb;

impl Verb for ControllerArgs {
    async fn run(self, options: &Options) -> Result<()> {
        controller::run(options, self).await
    }
}
