//! The results of `make bench-fleet`.

use quorate_testbed::latency::Summary;
use serde::Serialize;

use super::meter::Used;
use super::rails::Rails;
use super::{LOOKS, OVERLOADING};
use crate::goal::Limit::AtMost;
use crate::goal::{Goal, verdicts};

/// What happens during a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Kind {
    /// There is no node.
    Idle,
    /// The plugin runs as a program, one ADD after the other.
    SingleAdds,
    /// Each replica has a tenth of a core, and each node starts two pods a second. ADDs may fail.
    Overload,
    /// The agents start and enrol.
    Enrolment,
    /// All pods start.
    ColdStart,
    /// Only the agents call, and the pods of each node have changed since its last pass.
    AllChanged,
    /// Only the agents call.
    AtRest,
    /// The leader is killed while pods start.
    FailOver,
    /// One replica after the other restarts while pods start.
    RollingRestart,
    /// The agents pause, and the controller asks again and again whether the settings have changed.
    Settings,
    /// All volumes are lost, and all nodes report at the same moment.
    AllReport,
    /// The agents report again, pin the new incarnation and renew their certificates, as fast as this process can run them.
    Recovery,
}

/// The results of one phase.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Phase {
    pub(super) kind: Kind,
    /// The replicas were those of `--before`.
    pub(super) is_before: bool,
    pub(super) nodes: usize,
    pub(super) seconds: f64,
    /// The first one led at the end.
    pub(super) replicas: Vec<Used>,
    /// The number of terms that began.
    pub(super) elections: u64,
    /// The calls that the leader has answered; `None` if it has changed.
    pub(super) calls_per_s: Option<f64>,
    pub(super) adds: Summary,
    pub(super) failed_adds: usize,
    /// `None` too if ADDs may fail.
    pub(super) first_failure: Option<String>,
}

/// The head of the table.
pub(super) const HEAD: &str = "
                                      % of a core           peak MB                                             ms for an ADD
nodes phase                s leader     followers leader  followers  elections calls/s    ADDs failed     p50     p99 slowest  of leader";

impl Phase {
    fn percent(&self, used: &Used) -> f64 {
        100.0 * used.processor_s / self.seconds
    }

    /// The leader's processor time.
    fn ms_for_an_add(&self) -> f64 {
        1e3 * self.replicas.first().map_or(0.0, |leader| leader.processor_s)
            / self.adds.count as f64
    }

    pub(super) fn line(&self) -> String {
        let Phase { kind, nodes, seconds, elections, failed_adds, .. } = self;
        let mut line = format!("{nodes:>5} {kind:<16}{seconds:>6.1}");
        line.extend(self.replicas.iter().map(|used| format!("{:>7.1}", self.percent(used))));
        line.extend(self.replicas.iter().map(|used| format!("{:>6.0}", used.peak_memory_mb)));
        let calls = self.calls_per_s.map(|calls| format!("{calls:.0}")).unwrap_or_default();
        line += &format!("{elections:>11}{calls:>8}");
        let Summary { count, p50_ms, p99_ms, max_ms } = self.adds;
        if count > 0 {
            line += &format!("{count:>8}{failed_adds:>7}{p50_ms:>8.1}{p99_ms:>8.1}{max_ms:>8.0}");
            line += &format!("{:>11.2}", self.ms_for_an_add());
        }
        if self.is_before {
            line += "  (the other build)";
        }
        line.extend(self.first_failure.iter().map(|failure| format!("\nFAULT: {failure}")));
        line
    }

    fn goals(&self) -> Vec<Goal> {
        let most = |of: &dyn Fn(&Used) -> f64| self.replicas.iter().map(of).fold(0.0, f64::max);
        let leader = self.replicas.first().copied().unwrap_or_default();
        let goal = |name: &str, value: f64, limit| Goal::new(name, value, AtMost(limit));
        let sized =
            |name: &str, value, limit| goal(&format!("{} nodes, {name}", self.nodes), value, limit);
        match self.kind {
            Kind::Idle => vec![
                goal(
                    "the busiest idle replica, % of a core",
                    most(&|used| self.percent(used)),
                    0.5,
                ),
                goal("an idle replica, bytes written", most(&|used| used.written_bytes), 0.0),
            ],
            Kind::SingleAdds => {
                vec![goal(
                    "the leader's processor time for a single ADD, ms",
                    self.ms_for_an_add(),
                    0.6,
                )]
            }
            Kind::ColdStart => {
                vec![sized(
                    "the leader's processor time for an ADD under load, ms",
                    self.ms_for_an_add(),
                    0.25,
                )]
            }
            Kind::AtRest => {
                vec![sized("the leader at rest, % of a core", self.percent(&leader), 10.0)]
            }
            Kind::FailOver => vec![
                sized("elections in a fail-over", self.elections as f64, 1.0),
                sized("failed ADDs in a fail-over", self.failed_adds as f64, 0.0),
                sized("the slowest ADD in a fail-over, s", self.adds.max_ms / 1e3, 2.0),
            ],
            // The controller asks every four seconds.
            Kind::Settings => {
                let each = leader.processor_s / f64::from(LOOKS);
                vec![sized(
                    "the controller's looks at the settings, % of a core",
                    100.0 * each / 4.0,
                    1.0,
                )]
            }
            Kind::AllReport => vec![
                sized("elections when all report", self.elections as f64, 0.0),
                sized("until all have reported, s", self.seconds, 60.0),
            ],
            // Fewer nodes do not overload the replicas.
            Kind::Overload if self.nodes == OVERLOADING => {
                vec![goal("elections in an overload", self.elections as f64, 0.0)]
            }
            Kind::Overload
            | Kind::Enrolment
            | Kind::AllChanged
            | Kind::RollingRestart
            | Kind::Recovery => Vec::new(),
        }
    }
}

/// All phases, and the verdicts.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    phases: Vec<Phase>,
    rails: Rails,
    goals: Vec<Goal>,
}

impl Report {
    pub(super) fn new(phases: Vec<Phase>, rails: Rails) -> Report {
        let goals = phases
            .iter()
            .filter(|it| !it.is_before)
            .flat_map(Phase::goals)
            .chain(rails.goals())
            .collect();
        Report { phases, rails, goals }
    }

    /// Whether every ADD has succeeded that had to.
    pub(crate) fn clean(&self) -> bool {
        self.phases.iter().all(|phase| phase.first_failure.is_none())
    }

    /// The end of the table for people. The lines of the phases were printed as they ended.
    pub(crate) fn table(&self) -> String {
        verdicts(&self.goals)
    }
}
