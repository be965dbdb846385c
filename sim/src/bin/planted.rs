//! `quorate-sim-planted`: the simulation with planted bugs, each of which it must find.
//!
//! Without `QUORATE_PLANTED_BUG` it looks for all of them, one after the other. Each gets a process of its own, since
//! a planted bug cannot be removed from a running process. A seed that finds a bug must pass without it.

use std::io::Write;
use std::process::{Command, ExitCode, Stdio};

use quorate_bugs::Bug;
use quorate_sim::plan::{Disaster, Plan};
use quorate_sim::run;

/// Names the bug of this process.
const VARIABLE: &str = "QUORATE_PLANTED_BUG";
/// Exit code for a wrong command line.
const MISUSED: u8 = 3;
/// Exit code of a campaign that found a broken guarantee.
const FOUND: i32 = 1;

fn main() -> ExitCode {
    let Ok(name) = std::env::var(VARIABLE) else { return find_all() };
    let mut err = std::io::stderr();
    let Ok(bug) = name.parse::<Bug>() else {
        let names: Vec<&str> = Bug::ALL.iter().copied().map(Bug::name).collect();
        drop(writeln!(
            err,
            "{VARIABLE}={name:?} is not a planted bug; use one of {}",
            names.join(", ")
        ));
        return ExitCode::from(MISUSED);
    };
    drop(writeln!(err, "THIS SIMULATION HAS A PLANTED BUG: {}", bug.name()));
    bug.plant();
    quorate_sim::program::main(|plan| may_show(bug, plan))
}

/// Whether a plan has the part that a bug needs. Without this choice, a campaign would miss the rare ones by chance.
fn may_show(bug: Bug, plan: &Plan) -> bool {
    let has_old_volumes = matches!(plan.disaster, Some(Disaster::OldVolumes { .. }));
    match bug {
        Bug::ForgetsSilentNodes | Bug::TrustsRestartedCluster => has_old_volumes,
        Bug::LostImportsStartNothing => has_old_volumes && plan.whereabouts.is_some(),
        Bug::IgnoresGoneLaunchers => plan.whereabouts.is_some_and(|it| it.has_stray_vm),
        Bug::TrustsRetiredMachine => plan.enrols && plan.disaster.is_some() && !has_old_volumes,
        Bug::PrintsOutdatedAddress => plan.claims.is_some() && plan.disaster.is_some(),
        Bug::TrustsNewPool | Bug::TrustsNewRange => plan.whereabouts.is_some(),
        Bug::FreesClaimsOfOldName => plan.has_careless_claims,
        Bug::RunsAbandonedRelease | Bug::StampsLateRelease | Bug::PassesOnClaimInUse => {
            plan.claims.is_some()
        }
        Bug::TrustsSkippedProbe => plan.probes,
        Bug::IgnoresShownAddresses
        | Bug::SkipsReadyNode
        | Bug::FormsWithMinority
        | Bug::ReleasesHeardNode
        | Bug::GivesWaitingAddress
        | Bug::ForgetsUnknownGuest
        | Bug::IgnoresUnknownGuestOfLedger
        | Bug::WaitsWithSpare
        | Bug::ForgetsWaits
        | Bug::PassesPredecessor => plan.healings > 0,
        Bug::CountsSilentAsLost
        | Bug::IgnoresOldVoters
        | Bug::MixesOrigins
        | Bug::TrustsSettingsOfOldVolumes => plan.losses > 0,
        Bug::TakesUnknownNamespaceForAny => plan.racks.is_some_and(|it| it.changes),
        Bug::AssignsIdleSubnet
        | Bug::ReleasesUsedSubnet
        | Bug::KeepsSubnetsOfBackup
        | Bug::GivesNetworkEnds => plan.racks.is_some(),
        Bug::GivesDisputedAddress
        | Bug::AssignsGapsFirst
        | Bug::AssignsLowerHalf
        | Bug::KeepsAnswerOfImport
        | Bug::TrustsUnreportedNode
        | Bug::ForgetsFormerPools
        | Bug::IgnoresExclusions
        | Bug::TakesPodAsRouter
        | Bug::TrustsStandIn
        | Bug::ForgetsDoubt => plan.skips_running_node,
        _ => true,
    }
}

/// Runs a campaign for each bug, with the arguments of this process, until the bug is found.
fn find_all() -> ExitCode {
    // A wrong option would otherwise make every bug look missed.
    if let Err(code) = quorate_sim::program::check_arguments() {
        return code;
    }
    let mut out = std::io::stdout();
    let mut missed = Vec::new();
    for &bug in Bug::ALL {
        match find(bug) {
            Ok(text) => drop(writeln!(out, "{:<28} {text}", bug.name())),
            Err(text) => {
                missed.push(bug.name());
                drop(writeln!(out, "{:<28} MISSED: {text}", bug.name()));
            }
        }
    }
    if missed.is_empty() {
        return ExitCode::SUCCESS;
    }
    drop(writeln!(
        out,
        "FAILED: no seed shows that the judge notices {}. The lines with MISSED say why. \
         To run the simulation with one of them: {VARIABLE}=NAME make sim-planted",
        missed.join(", ")
    ));
    ExitCode::FAILURE
}

fn find(bug: Bug) -> Result<String, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = Command::new(program);
    command.args(["--few", "--first"]).args(std::env::args_os().skip(1));
    command.env(VARIABLE, bug.name()).stderr(Stdio::null());
    let ran = command.output().map_err(|error| error.to_string())?;
    let output = String::from_utf8_lossy(&ran.stdout).into_owned();
    let mut failed = output.lines().filter(|line| line.contains(": FAILED, "));
    let finding = failed.find(|line| !line.contains(": FAILED, aborted: "));
    let runs = output.lines().find(|line| line.contains(" runs in ")).unwrap_or_default();
    let text = format!("{}\n{:<28} {runs}", finding.unwrap_or("no seed broke a guarantee"), "");
    let seed = finding.and_then(|line| line.strip_prefix("seed ")?.split_once(':')?.0.parse().ok());
    let Some(seed) = seed.filter(|_| ran.status.code() == Some(FOUND)) else { return Err(text) };
    // This process has no bug.
    match run::run(&Plan::draw(seed)).failure() {
        None => Ok(text),
        Some((kind, message)) => Err(format!(
            "seed {seed} also fails without the bug, {kind}: {message}. See it with: make sim SEED={seed}"
        )),
    }
}
