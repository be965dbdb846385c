//! Chooses the next step from what the replicas have answered.

use std::collections::BTreeSet;
use std::fmt;

use quorate_proto::sources;
use quorate_proto::v1::{BackupHead, DiskContent, InspectResponse, ReplicaId};

/// What the replicas have answered at about the same time.
#[derive(Clone, Debug, Default)]
pub struct Look {
    answers: Vec<InspectResponse>,
}

/// What is to be done next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A cluster runs and assigns addresses.
    Nothing,
    /// Nothing can be done now.
    Wait(Obstacle),
    /// Give up the recovery of this incarnation, because there is newer data.
    Close(String),
    /// These replicas have data of a lost cluster, and have to become empty.
    SetAside(Vec<ReplicaId>),
    /// Form a cluster.
    Form {
        /// The replica that does it, with the state that it has kept.
        founder: String,
        /// All that have answered.
        replicas: Vec<ReplicaId>,
        /// Positions of the backups that it needs.
        backups: Vec<usize>,
    },
    /// A cluster with the newest data waits for its nodes.
    AwaitReports,
}

/// What happens in a step, for its caller's log.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Nothing => f.write_str("nothing to do"),
            Step::Wait(obstacle) => obstacle.fmt(f),
            Step::Close(_) => f.write_str("closing the recovering cluster, to load newer data"),
            Step::SetAside(replicas) => {
                let names = Vec::from_iter(replicas.iter().map(|it| it.name.as_str()));
                write!(f, "restarting {} with the old data set aside", names.join(", "))
            }
            Step::Form { founder, .. } => write!(f, "forming a new cluster on {founder}"),
            Step::AwaitReports => f.write_str("waiting for the reports of the nodes"),
        }
    }
}

/// Why the procedure cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// No replica has answered.
    #[error("no replica answers. Start them, with empty data folders if theirs are lost")]
    NoAnswer,
    /// These replicas have not answered, and may have data.
    #[error("these replicas do not answer: {}. Start them, with empty data folders if theirs are lost", .0.join(", "))]
    Silent(Vec<String>),
    /// All answer, and enough of them have their data.
    #[error(
        "the cluster has no leader, although a majority of its disks is there. Check that the replicas reach each other: \
         `quoratectl cluster status` shows what they wait for"
    )]
    NoLeader,
    /// Only for the controller: the cluster has not been lost for long enough.
    #[error(
        "a majority of the replicas has no data. If that lasts, the controller forms a new cluster"
    )]
    TooEarly,
    /// Only for the controller: these replicas have not been silent for long enough.
    #[error("these replicas do not answer: {}. If that lasts, the controller goes on without them", .0.join(", "))]
    Starting(Vec<String>),
    /// Only for the controller: it has no backup of the settings.
    #[error(
        "the controller has no backup of the settings, so reservations and revocations could be lost"
    )]
    NoSettings,
    /// Only for the controller: it cannot load its settings into this recovery.
    #[error("an early release began this recovery, and has not noted how old its data is")]
    OldRecovery,
    /// A backup is of a later release.
    #[error(
        "a backup has cluster version {found}, but the replicas support only {supports}. Install a newer release"
    )]
    Version {
        /// Version of the backup.
        found: u32,
        /// The highest version that all support.
        supports: u32,
    },
}

fn name_of(answer: &InspectResponse) -> &str {
    answer.replica.as_ref().map_or("", |it| &it.name)
}

impl Look {
    /// A replica that has answered twice counts once.
    pub fn new(answers: impl IntoIterator<Item = InspectResponse>) -> Look {
        let mut answers = Vec::from_iter(answers);
        answers.sort_by(|one, other| name_of(one).cmp(name_of(other)));
        answers.dedup_by(|one, other| name_of(one) == name_of(other));
        Look { answers }
    }

    /// The answers, by the names of their replicas.
    pub fn answers(&self) -> &[InspectResponse] {
        &self.answers
    }

    /// Names of the replicas with that content.
    pub fn with(&self, content: DiskContent) -> Vec<&str> {
        self.answers.iter().filter(|it| it.disk() == content).map(name_of).collect()
    }

    /// Whether the replica of this name has answered.
    pub fn has_answer_of(&self, name: &str) -> bool {
        self.answers.iter().any(|it| name_of(it) == name)
    }

    /// Names of the configured replicas that have not answered.
    pub fn silent(&self) -> Vec<String> {
        let configured = BTreeSet::from_iter(self.answers.iter().flat_map(|it| &it.configured));
        configured.into_iter().filter(|name| !self.has_answer_of(name)).cloned().collect()
    }

    /// The leader of a cluster that was not closed.
    pub fn leader(&self) -> Option<&InspectResponse> {
        self.answers.iter().find(|it| it.leads && it.disk() == DiskContent::InUse)
    }

    /// The silent replicas whose disks have nothing that is needed: the cluster assigns addresses, and the others are a majority
    /// with its data.
    pub fn dispensable(&self) -> Vec<String> {
        let (silent, with_data) = (self.silent(), self.with(DiskContent::InUse).len());
        let works = self.leader().is_some_and(|leader| !leader.recovering);
        if works && 2 * with_data > self.answers.len() + silent.len() { silent } else { Vec::new() }
    }

    /// The states that replicas have or have kept, each with the name of its replica.
    pub fn survivors(&self) -> impl Iterator<Item = (&str, &BackupHead)> {
        self.answers
            .iter()
            .flat_map(|it| it.state.iter().chain(&it.kept).map(move |head| (name_of(it), head)))
    }

    /// The next step, with these backups at hand. No cluster is replaced while a replica is silent, unless that is in `may_lack`.
    pub fn next_step(&self, backups: &[&BackupHead], may_lack: &[String]) -> Step {
        let lost = self.answers.iter().filter(|it| it.disk() == DiskContent::Lost);
        let lost = Vec::from_iter(lost.filter_map(|it| it.replica.clone()));
        let step = match self.leader() {
            Some(leader) if !leader.recovering => return Step::Nothing,
            _ if !lost.is_empty() => Step::SetAside(lost),
            Some(leader) => {
                match leader.state.as_ref().filter(|state| self.has_newer_than(state, backups)) {
                    Some(state) => Step::Close(state.incarnation.clone()),
                    None => return Step::AwaitReports,
                }
            }
            None if self.with(DiskContent::InUse).is_empty() => self.form(backups),
            None => return Step::Wait(self.obstacle(backups, &[]).unwrap_or(Obstacle::NoLeader)),
        };
        // Before the first step, so that no cluster is given up while its successor cannot be formed.
        self.obstacle(backups, may_lack).map_or(step, Step::Wait)
    }

    fn obstacle(&self, backups: &[&BackupHead], may_lack: &[String]) -> Option<Obstacle> {
        let Some(supports) = self.answers.iter().map(|it| it.supports).min() else {
            return Some(Obstacle::NoAnswer);
        };
        let silent = self.silent();
        if silent.len() >= self.answers.len() || silent.iter().any(|name| !may_lack.contains(name))
        {
            return Some(Obstacle::Silent(silent));
        }
        let found = backups.iter().map(|head| head.version).max()?;
        (found > supports).then_some(Obstacle::Version { found, supports })
    }

    /// A recovery that an early release began does not know how old its data is, so nothing counts as newer.
    fn has_newer_than(&self, state: &BackupHead, backups: &[&BackupHead]) -> bool {
        let mut all =
            self.answers.iter().filter_map(|it| it.kept.as_ref()).chain(backups.iter().copied());
        state.basis.as_ref().is_some_and(|basis| all.any(|head| sources::improves(head, basis)))
    }

    fn form(&self, backups: &[&BackupHead]) -> Step {
        let (keepers, kept): (Vec<&str>, Vec<&BackupHead>) = self.survivors().unzip();
        let best = sources::newest_settings(&kept);
        let founder =
            best.map(|at| keepers[at]).or(self.answers.first().map(name_of)).unwrap_or_default();
        // The founder's own state comes first, so a backup is sent only if it is newer.
        let own = Vec::from_iter(best.map(|at| kept[at]));
        let all = [&own[..], backups].concat();
        let needed = [sources::newest_settings(&all), sources::newest_addresses(&all)];
        let needed =
            BTreeSet::from_iter(needed.into_iter().filter_map(|at| at?.checked_sub(own.len())));
        Step::Form {
            founder: founder.to_owned(),
            replicas: self.answers.iter().filter_map(|it| it.replica.clone()).collect(),
            backups: needed.into_iter().collect(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use quorate_proto::v1::{Basis, Revision, SettingsHead};

    use super::*;

    fn id(name: &str) -> ReplicaId {
        ReplicaId { name: name.into(), id: 7, cluster_id: String::new() }
    }

    fn replica(name: &str, disk: DiskContent) -> InspectResponse {
        let configured = ["a", "b", "c"].map(str::to_owned).into();
        InspectResponse {
            replica: Some(id(name)),
            disk: disk.into(),
            configured,
            supports: 4,
            ..Default::default()
        }
    }

    pub(crate) fn empty(name: &str) -> InspectResponse {
        replica(name, DiskContent::Empty)
    }

    fn head(index: u64) -> BackupHead {
        let revision = Some(Revision { index, position: 0 });
        BackupHead { incarnation: "1-a".into(), version: 4, revision, ..BackupHead::default() }
    }

    pub(crate) fn settings(index: u64) -> BackupHead {
        BackupHead { settings: Some(SettingsHead::default()), ..head(index) }
    }

    pub(crate) fn leader(recovering: bool, basis: Option<Basis>) -> Look {
        let state = Some(BackupHead { basis, incarnation: "2-a".into(), ..head(1) });
        let leader =
            InspectResponse { leads: true, recovering, state, ..replica("a", DiskContent::InUse) };
        Look::new([leader, replica("b", DiskContent::InUse), replica("c", DiskContent::InUse)])
    }

    fn form(founder: &str, replicas: &[&str], backups: &[usize]) -> Step {
        Step::Form {
            founder: founder.into(),
            replicas: replicas.iter().map(|it| id(it)).collect(),
            backups: backups.into(),
        }
    }

    #[test]
    fn only_a_recovering_cluster_with_older_data_is_closed() {
        let backup = settings(9);
        let next = |look: Look| look.next_step(&[&backup], &[]);
        assert_eq!(next(leader(false, None)), Step::Nothing);
        assert_eq!(next(leader(true, None)), Step::AwaitReports);
        assert_eq!(next(leader(true, Some(sources::basis_of(&backup)))), Step::AwaitReports);
        assert_eq!(next(leader(true, Some(Basis::default()))), Step::Close("2-a".into()));
        let too_new = BackupHead { version: 5, ..settings(9) };
        let step = leader(true, Some(Basis::default())).next_step(&[&too_new], &[]);
        assert_eq!(step, Step::Wait(Obstacle::Version { found: 5, supports: 4 }));
    }

    #[test]
    fn a_silent_replica_is_left_out_only_if_that_is_allowed_and_a_majority_answers() {
        let (b_and_c, only_c) = (["b".to_owned(), "c".to_owned()], ["c".to_owned()]);
        let two = Look::new([empty("b"), empty("a"), empty("a")]);
        assert_eq!(two.next_step(&[], &[]), Step::Wait(Obstacle::Silent(only_c.to_vec())));
        assert_eq!(two.next_step(&[], &only_c), form("a", &["a", "b"], &[]));
        assert_eq!(
            Look::new([empty("a")]).next_step(&[], &b_and_c),
            Step::Wait(Obstacle::Silent(b_and_c.to_vec()))
        );
        assert_eq!(Look::default().next_step(&[], &[]), Step::Wait(Obstacle::NoAnswer));
    }

    #[test]
    fn a_disk_is_dispensable_only_beside_a_working_majority_with_data() {
        let without_c = |recovering, b| {
            Look::new([leader(recovering, None).answers[0].clone(), replica("b", b)]).dispensable()
        };
        assert_eq!(without_c(false, DiskContent::InUse), ["c"]);
        assert!(without_c(true, DiskContent::InUse).is_empty());
        assert!(without_c(false, DiskContent::Empty).is_empty());
        let no_leader = Look::new(["a", "b"].map(|name| replica(name, DiskContent::InUse)));
        assert!(no_leader.dispensable().is_empty() && leader(false, None).dispensable().is_empty());
    }

    #[test]
    fn data_is_set_aside_only_if_its_replica_finds_it_lost() {
        let with =
            |disk| Look::new([empty("a"), replica("b", disk), empty("c")]).next_step(&[], &[]);
        assert_eq!(with(DiskContent::InUse), Step::Wait(Obstacle::NoLeader));
        assert_eq!(with(DiskContent::Lost), Step::SetAside(vec![id("b")]));
    }

    #[test]
    fn the_replica_with_the_newest_state_forms_the_cluster_and_gets_only_newer_backups() {
        let keeper = |name, index| InspectResponse { kept: Some(head(index)), ..empty(name) };
        let (look, all) =
            (Look::new([empty("a"), keeper("b", 4), keeper("c", 5)]), ["a", "b", "c"]);
        assert_eq!(look.next_step(&[&head(3), &settings(5)], &[]), form("c", &all, &[]));
        assert_eq!(look.next_step(&[&head(3), &settings(6)], &[]), form("c", &all, &[1]));
        assert_eq!(
            Look::new(all.map(empty)).next_step(&[&head(3), &head(2), &settings(6)], &[]),
            form("a", &all, &[0, 2])
        );
    }
}
