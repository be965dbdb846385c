//! The verbs for a move from another plugin. Their arguments, logic and output are in `quorate-ctl-migrate`.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_ctl_migrate::audit::{self, HostLocalArgs, WhereaboutsArgs};
use quorate_ctl_migrate::export::{self, ExportArgs};
use quorate_ctl_migrate::foreign::Kubectl;
use quorate_ctl_migrate::import::{self, ImportArgs};
use quorate_ctl_migrate::takeover::{self, TakeoverArgs};

use crate::verb::Verb;

impl Verb for WhereaboutsArgs {
    async fn run(self, options: &Options) -> Result<()> {
        audit::whereabouts(options, &self)
    }
}

impl Verb for HostLocalArgs {
    async fn run(self, options: &Options) -> Result<()> {
        audit::host_local(options, &self)
    }
}

impl Verb for TakeoverArgs {
    async fn run(self, options: &Options) -> Result<()> {
        takeover::run(&session(options).await?, &Kubectl::new(options), self).await
    }
}

impl Verb for ImportArgs {
    async fn run(self, options: &Options) -> Result<()> {
        import::run(&session(options).await?, &Kubectl::new(options), self).await
    }
}

impl Verb for ExportArgs {
    async fn run(self, options: &Options) -> Result<()> {
        export::run(&session(options).await?, &Kubectl::new(options), self).await
    }
}

/// These verbs need a kubeconfig for kubectl even if they have endpoints.
async fn session(options: &Options) -> Result<Session> {
    let mut options = options.clone();
    if !options.endpoints.is_empty() {
        (options.kubeconfig, options.kube_context) = (None, None);
    }
    connect(&options).await
}
