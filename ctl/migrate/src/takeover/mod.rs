//! `quoratectl takeover`
//!
//! Two rules keep the plugins apart. Quorate gives only addresses that every definition of whereabouts excludes, and for
//! which it has no entry. A plugin gets more of the range only after the other one's last ADD there has ended, and
//! the addresses were copied.

mod back;
mod begin;
mod copy;
mod definitions;
mod progress;
mod remaining;
mod status;
mod verify;

use std::time::Duration;

use clap::Args;
use ipnet::IpNet;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::Message;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_text::duration::roughly;

use crate::arguments::{ClusterName, Consent, network};
use crate::calls;
use crate::foreign::{Inventory, Kind, Kubectl};
use crate::handover::HandoverError;
use crate::handover::owners::order;
use crate::handover::scope::{Scope, SharedRange};
use crate::import::agents::Agents;
use progress::{MovingRange, Stage};
use status::{DividedRange, TakeoverStatus};
use verify::Copied;

/// Move a network from whereabouts, or back, while pods run
///
/// All definitions that share a range with the network move with it. The command checks each step before the next: (1)
/// whereabouts excludes a part of the range, (2) running ADDs end, (3) its addresses are imported, (4) the definitions
/// switch, and Quorate assigns from that part, (5) after another wait the difference is imported, (6) the whole range opens.
///
/// It needs kubectl. You can interrupt it at any time: the same command continues.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl takeover default/blue --patch")]
pub struct TakeoverArgs {
    /// A NetworkAttachmentDefinition
    #[arg(value_name = "NAMESPACE/NETWORK", value_parser = network, required_unless_present_any = ["abandon", "remaining"])]
    pub(crate) network: Option<String>,
    /// Change the definitions. Without it, print the commands for that and exit with 1
    #[arg(long)]
    pub(crate) patch: bool,
    /// Give the network back to whereabouts, also in the middle of a takeover
    #[arg(long)]
    pub(crate) back: bool,
    /// Where Quorate assigns addresses during the move; can be repeated [default: about half of the free ones]
    #[arg(long, value_name = "CIDR", value_parser = parse::cidr)]
    pub(crate) part: Vec<IpNet>,
    /// The longest time that an ADD can take
    #[arg(long, value_name = "DURATION", value_parser = parse::duration, default_value = "5m")]
    pub(crate) wait: Duration,
    /// Do not wait for the agent of this node, because it is switched off; can be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) skip_node: Vec<String>,
    /// With --back: the namespace of the IPPools [default: that of the present ones]
    #[arg(long, value_name = "NAME", requires = "back")]
    pub(crate) whereabouts_namespace: Option<String>,
    /// Open this range without any check, after its definitions were deleted; also one that was given back
    #[arg(long, value_name = "CIDR", value_parser = parse::cidr, conflicts_with_all = ["network", "back", "dry_run"])]
    pub(crate) abandon: Option<IpNet>,
    /// Show what still needs whereabouts, and change nothing. Exits with 0 if it can be removed
    #[arg(long, conflicts_with_all = ["network", "back", "patch", "abandon"])]
    pub(crate) remaining: bool,
    /// With --abandon: the address space
    #[arg(long, default_value = DEFAULT_SPACE, conflicts_with = "network")]
    pub(crate) space: String,
    #[command(flatten)]
    pub(crate) cluster: ClusterName,
    #[command(flatten)]
    pub(crate) consent: Consent,
}

/// How often the definitions are read during a wait.
const POLL: Duration = Duration::from_secs(5);

/// One run of the command.
struct Takeover<'a> {
    session: &'a Session,
    kubectl: &'a Kubectl,
    arguments: &'a TakeoverArgs,
    network: &'a str,
    cluster: String,
    agents: Agents<'a>,
    /// The names of all definitions that move.
    networks: Vec<String>,
    ranges: Vec<MovingRange>,
    /// How often definitions were changed back.
    setbacks: usize,
}

/// Runs `quoratectl takeover`.
pub async fn run(session: &Session, kubectl: &Kubectl, arguments: TakeoverArgs) -> Result<()> {
    if let Some(net) = arguments.abandon {
        return abandon(session, &arguments, net).await;
    }
    calls::check_not_recovering(session).await?;
    let cluster = calls::cluster(session, &arguments.cluster).await?;
    if arguments.remaining {
        return remaining::run(session, kubectl, &cluster).await;
    }
    let mut takeover = Takeover {
        session,
        kubectl,
        arguments: &arguments,
        network: arguments.network.as_deref().unwrap_or_default(),
        agents: Agents::new(session, &cluster, &arguments.skip_node).await?,
        cluster,
        networks: Vec::new(),
        ranges: Vec::new(),
        setbacks: 0,
    };
    takeover.begin().await?;
    while !takeover.ranges.is_empty() && !arguments.consent.dry_run {
        takeover.step().await?;
    }
    let status = takeover.status();
    output::write(session.output, &status)?;
    if status.done && !arguments.back {
        print_note(
            "Keep whereabouts installed until `quoratectl takeover --remaining` says that it can be removed.",
        );
    }
    Ok(())
}

impl Takeover<'_> {
    /// Carries out one stage, or returns to an earlier one if the definitions have changed.
    async fn step(&mut self) -> Result<()> {
        if !self.is_on_course().await? {
            return Ok(());
        }
        calls::check_not_recovering(self.session).await?;
        let stage = self.stage();
        let (number, title) = stage.step(self.arguments.back);
        print_note(&format!("Step {number} of 6: {title}"));
        let (done, next) = match stage {
            Stage::Exclude => (self.change_definitions()?, Stage::Wait),
            Stage::Wait => (self.wait().await?, Stage::Copy),
            Stage::Copy => (self.copy().await?, Stage::Switch),
            Stage::Switch => (self.change_definitions()?, Stage::WaitAgain),
            Stage::WaitAgain => (self.wait().await?, Stage::CopyAgain),
            Stage::CopyAgain => (self.copy().await?, Stage::Open),
            Stage::Open => {
                if self.change_definitions()? && self.finish().await? {
                    self.ranges.clear();
                    self.verify(Copied::Yes).await?;
                }
                return Ok(());
            }
        };
        if done { self.go_to(next).await } else { Ok(()) }
    }

    /// Leaves the ranges to their new plugin. Returns false if the step must be repeated.
    async fn finish(&mut self) -> Result<bool> {
        if self.arguments.back {
            return self.give_back(&self.ranges).await.map(|()| true);
        }
        let since =
            self.ranges.iter().map(MovingRange::imported).max_by_key(|one| order(*one)).flatten();
        for moving in self.ranges.iter_mut().filter(|moving| moving.is_stored()) {
            if !self.agents.open(self.session, since, &mut moving.handover, true).await? {
                return self.wait_for_agents(since).await.map(|_| false);
            }
        }
        Ok(true)
    }

    /// Returns whether the time has passed without a change of the definitions.
    async fn wait(&mut self) -> Result<bool> {
        print_note(&format!(
            "{} left",
            roughly(u64::try_from(self.time_left().as_millis() + 999).unwrap_or(u64::MAX))
        ));
        while !self.time_left().is_zero() {
            tokio::time::sleep(self.time_left().min(POLL)).await;
            if !self.is_on_course().await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn time_left(&self) -> Duration {
        self.arguments
            .wait
            .saturating_sub(self.ranges.iter().map(MovingRange::age).min().unwrap_or_default())
    }

    /// The ranges are saved one by one, so the stage is that of the one that is behind.
    fn stage(&self) -> Stage {
        self.ranges.iter().map(|moving| moving.progress.stage).min().unwrap_or(Stage::Open)
    }

    async fn go_to(&mut self, stage: Stage) -> Result<()> {
        for moving in &mut self.ranges {
            moving.progress.stage = stage;
            moving.save(self.session).await?;
        }
        Ok(())
    }

    fn read(&self, kinds: &[Kind]) -> Result<Inventory> {
        Inventory::read(self.kubectl, &[], kinds)
    }

    fn scope<'i>(&self, inventory: &'i Inventory) -> Result<Scope<'i>> {
        let scope = Scope::of(inventory, self.network)?;
        scope.check_movable()?;
        if !scope.ranges.iter().eq(self.ranges.iter().map(|moving| &moving.range)) {
            return Err(HandoverError::RangesChanged.into());
        }
        Ok(scope)
    }

    /// Whether every definition has the plugin that it is to have at the end.
    fn is_switched(&self, scope: &Scope<'_>) -> bool {
        scope
            .definitions
            .iter()
            .all(|definition| definition.is_whereabouts() == self.arguments.back)
    }

    fn status(&self) -> TakeoverStatus {
        let ranges = self.ranges.iter().map(|MovingRange { range, progress, .. }| DividedRange {
            space: range.space.clone(),
            cidr: range.net,
            part: progress.division.part.clone(),
        });
        TakeoverStatus {
            networks: self.networks.clone(),
            to: if self.arguments.back { "whereabouts" } else { "quorate" },
            done: self.ranges.is_empty(),
            step: self.stage().step(self.arguments.back).0,
            ranges: ranges.collect(),
            commands: Vec::new(),
        }
    }
}

async fn abandon(session: &Session, arguments: &TakeoverArgs, net: IpNet) -> Result<()> {
    let space = &arguments.space;
    let range = SharedRange { space: space.clone(), net };
    let returned = calls::returned(session).await?.into_iter().find(|(one, _)| *one == range);
    let open = calls::of(session, &[range]).await?.into_iter().find(|one| one.revision.is_some());
    let handover = open.or(returned.map(|(_, record)| record));
    let mut handover = handover.ok_or_else(|| HandoverError::NoHandover(net, space.clone()))?;
    let statement = "Quorate will assign addresses of the whole range. If whereabouts still uses it, two pods can get one.";
    calls::ask(&arguments.consent, statement, &handover.cidr).await?;
    calls::end(session, &mut handover).await?;
    output::write(session.output, &Message(format!("the handover of {net} has ended")))
}
