//! G15: only a node's newest certificate can be renewed, and no loss of the state locks it out.

use proptest::prelude::*;
use quorate_proto::limits::{MAX_CLUSTERS, MAX_REVOCATIONS};
use quorate_state::access::{
    AccessCommand, AccessRefusal, CertificateId, Enrol, INVITATION_MS, Proof, Standing, TokenIssuer,
};
use quorate_state::command::NodeReport;
use quorate_state::types::{ClusterTime, NodeKey};
use quorate_state::{Command, Done, Outcome, Refusal, ReportStatus, State, VERSION};

use crate::properties::config;
use crate::recordings::{OnTape as _, Tape};

const WEEK_MS: u64 = 7 * 86_400_000;
const SUBJECT: &str = "node/east/a";

fn node(cluster: &str) -> NodeKey {
    NodeKey { cluster: cluster.into(), name: "a".into() }
}

fn token() -> Proof {
    Proof::ServiceAccount("uid".into())
}

/// A cluster, with the leader's wall clock and the machine that calls.
struct Bench {
    state: State,
    index: u64,
    now: ClusterTime,
    wall_ms: u64,
    machine: &'static str,
}

impl Bench {
    fn new() -> Bench {
        let mut bench =
            Bench { state: State::new(), index: 0, now: ClusterTime(0), wall_ms: 0, machine: "m1" };
        bench.register("east", "uid", false).expect("the name is free");
        bench
    }

    fn apply(&mut self, command: impl Into<Command>) -> Outcome {
        self.index += 1;
        self.state.apply_on_tape(&command.into(), crate::at(self.index, self.now)).0
    }

    fn register(&mut self, name: &str, uid: &str, may_rename: bool) -> Outcome {
        let tokens = TokenIssuer {
            uid: uid.into(),
            issuer: "issuer".into(),
            account: "agent".into(),
            ..TokenIssuer::default()
        };
        self.apply(AccessCommand::Register { name: name.into(), tokens, may_rename })
    }

    fn revoke(&mut self, subject: &str) -> Outcome {
        self.apply(AccessCommand::Revoke {
            subject: subject.into(),
            note: String::new(),
            serial: self.wall_ms,
        })
    }

    fn invite(&mut self) -> Proof {
        let token_hash = format!("token {}", self.index);
        self.apply(AccessCommand::Invite { node: node("east"), token_hash: token_hash.clone() })
            .expect("not revoked");
        Proof::Invitation(token_hash)
    }

    fn retire(&mut self) -> Outcome {
        self.apply(Command::RetireNode { node: node("east"), machine_id: None, silent_at: None })
    }

    fn enrol(&mut self, proof: Proof, key: &str) -> Result<CertificateId, Refusal> {
        let done = self.apply(AccessCommand::Enrol(Enrol {
            node: node("east"),
            machine_id: self.machine.into(),
            machine_hash: format!("hash-of-{}", self.machine),
            certificate: CertificateId { serial: self.wall_ms, key: key.into() },
            lifetime_ms: WEEK_MS,
            proof,
        }))?;
        let Done::Enrolled { serial } = done else { panic!("{done:?}") };
        Ok(CertificateId { serial, key: key.into() })
    }
}

#[derive(Clone, Debug)]
enum Step {
    Enrol(&'static str),
    /// With the newest certificate, or one so many before it.
    Renew(usize),
    Revoke,
    Undo,
    Retire,
    Accept(&'static str),
}

fn step() -> impl Strategy<Value = Step> {
    let machine = || prop_oneof![Just("m1"), Just("m2")];
    prop_oneof![
        3 => machine().prop_map(Step::Enrol),
        4 => Just(Step::Renew(0)),
        3 => (1..4_usize).prop_map(Step::Renew),
        1 => Just(Step::Revoke),
        3 => Just(Step::Undo),
        1 => Just(Step::Retire),
        3 => machine().prop_map(Step::Accept),
    ]
}

/// The rules without serials.
#[derive(Default)]
struct Model {
    /// All certificates with their machines, the newest first.
    signed: Vec<(CertificateId, &'static str)>,
    /// How many of them still work.
    working: usize,
    revoked: bool,
    retired: Vec<&'static str>,
}

impl Model {
    fn take(&mut self, bench: &mut Bench, step: &Step) {
        let (proof, machine, is_proved, working) = match *step {
            Step::Enrol(machine) => (token(), machine, true, 1),
            Step::Renew(age) => {
                let (old, machine) = self.signed[age % self.signed.len()].clone();
                let is_newest = old == self.signed[0].0 && self.working > 0;
                (Proof::Certificate(old), machine, is_newest, 2)
            }
            Step::Revoke => {
                (self.revoked, self.working) = (true, 0);
                return assert!(bench.revoke(SUBJECT).is_ok());
            }
            Step::Undo => {
                let undone = bench.apply(AccessCommand::Unrevoke(SUBJECT.into()));
                return assert_eq!(undone.is_ok(), std::mem::take(&mut self.revoked));
            }
            Step::Retire => {
                self.retired.push(self.signed[0].1);
                return assert!(bench.retire().is_ok());
            }
            Step::Accept(machine) => {
                self.retired.retain(|retired| *retired != machine);
                let accept = Command::AcceptNode { node: node("east"), machine_id: machine.into() };
                return assert!(bench.apply(accept).is_ok());
            }
        };
        bench.machine = machine;
        let answer = bench.enrol(proof, &bench.index.to_string());
        assert_eq!(
            answer.is_ok(),
            is_proved && !self.revoked && !self.retired.contains(&machine),
            "{answer:?}"
        );
        if let Ok(certificate) = answer {
            self.signed.insert(0, (certificate, machine));
            self.working = working;
        }
    }
}

proptest! {
    #![proptest_config(config(super::CASES))]

    #[test]
    fn certificates_agree_with_the_model_whatever_the_wall_clock_says(
        steps in prop::collection::vec((step(), 0..50_u64), 40),
    ) {
        let _tape = Tape::start();
        let (mut bench, mut model) = (Bench::new(), Model::default());
        model.take(&mut bench, &Step::Enrol("m1"));
        for (step, wall_ms) in steps {
            (bench.wall_ms, bench.now) = (wall_ms, bench.now.plus_ms(wall_ms % 3 * WEEK_MS));
            model.take(&mut bench, &step);
            for (age, (certificate, _)) in model.signed.iter().enumerate() {
                let standing = bench.state.standing(&node("east"), certificate);
                prop_assert_eq!(standing != Standing::Ended, age < model.working);
            }
            let is_retired = model.retired.contains(&model.signed[0].1);
            prop_assert_eq!(bench.state.check_not_retired(&node("east")).is_err(), is_retired);
            bench.state.check_invariants().expect("the records have everything");
        }
    }

    #[test]
    fn a_node_renews_across_lost_answers_and_any_earlier_state(
        steps in prop::collection::vec((any::<bool>(), any::<Option<prop::sample::Index>>()), 30),
    ) {
        let mut bench = Bench::new();
        let mut copies = vec![State::new()];
        let mut own = bench.enrol(token(), "k").expect("a first certificate");
        for (is_answered, goes_back) in steps {
            copies.push(bench.state.clone());
            if let Some(copy) = goes_back {
                bench.state = copy.get(&copies).clone();
            }
            bench.wall_ms += 1_000;
            prop_assert_ne!(bench.state.standing(&node("east"), &own), Standing::Ended);
            let next = bench.enrol(Proof::Certificate(own.clone()), &format!("{}+", own.key));
            let next = next.expect("a renewal");
            own = if is_answered { next } else { own };
        }
    }

    /// Otherwise the later machine cannot report, and its addresses are assigned again.
    #[test]
    fn after_a_loss_a_replaced_machine_does_not_lock_out_its_successor(
        has_backup in any::<bool>(), renewals in 1..10, is_retired_again in any::<bool>(),
    ) {
        let mut bench = Bench::new();
        let mut replaced = bench.enrol(token(), "old").expect("a certificate");
        let backup = if has_backup { bench.state.clone() } else { State::new() };
        (bench.machine, bench.wall_ms) = ("m2", 1_000);
        let successor = bench.enrol(token(), "new").expect("a certificate");
        (bench.state, bench.machine, bench.wall_ms) = (backup, "m1", 2_000);
        for i in 0..renewals {
            replaced = bench.enrol(Proof::Certificate(replaced), &i.to_string()).expect("a renewal");
        }
        prop_assert!(!is_retired_again || bench.retire().is_ok());
        bench.machine = "m2";
        prop_assert!(bench.enrol(Proof::Certificate(successor), "newer").is_ok());
        prop_assert_eq!(bench.state.standing(&node("east"), &replaced), Standing::Ended);
    }
}

#[test]
fn a_revocation_ends_certificates_that_a_restore_has_lost() {
    let (mut lost, mut restored) = (Bench::new(), Bench::new());
    (lost.wall_ms, restored.wall_ms) = (1_000, 2_000);
    let stolen = lost.enrol(token(), "k1").unwrap();
    assert_eq!(restored.state.standing(&node("east"), &stolen), Standing::Unknown);
    restored.revoke(SUBJECT).unwrap();
    restored.apply(AccessCommand::Unrevoke(SUBJECT.into())).unwrap();
    assert_eq!(restored.state.standing(&node("east"), &stolen), Standing::Ended);
}

#[test]
fn a_renewal_is_due_after_two_thirds_and_needs_a_new_key() {
    let mut bench = Bench::new();
    let own = bench.enrol(token(), "k1").unwrap();
    let Standing::Current(grant) = bench.state.standing(&node("east"), &own) else { panic!() };
    assert_eq!(
        [grant.renew, grant.until],
        [WEEK_MS / 3 * 2, WEEK_MS].map(|ms| bench.now.plus_ms(ms))
    );
    assert_eq!(bench.enrol(Proof::Certificate(own), "k1"), Err(AccessRefusal::SameKey.into()));
}

#[test]
fn an_invitation_works_once_for_an_hour_and_not_after_a_restore() {
    let (mut bench, refused) = (Bench::new(), Err(AccessRefusal::Invitation(node("east")).into()));
    let (replaced, proof) = (bench.invite(), bench.invite());
    assert_eq!(bench.enrol(replaced, "k1"), refused);
    bench.now = bench.now.plus_ms(INVITATION_MS - 1);
    let first = bench.enrol(proof.clone(), "k1").unwrap();
    bench.enrol(proof.clone(), "k1").expect("a repetition after a lost answer");
    assert!(matches!(bench.state.standing(&node("east"), &first), Standing::Current(_)));
    assert_eq!(bench.enrol(proof.clone(), "k2"), refused);
    bench.machine = "a copy";
    assert_eq!(bench.enrol(proof, "k1"), refused);

    let late = bench.invite();
    bench.now = bench.now.plus_ms(INVITATION_MS);
    assert_eq!(bench.enrol(late, "k2"), refused);
    let restored = bench.invite();
    bench.state.start_recovery("c", "another");
    assert_eq!(bench.enrol(restored, "k2"), refused);
}

#[test]
fn an_invitation_accepts_a_retired_machine_only_if_it_has_no_id() {
    for machine in ["", "m1"] {
        let mut bench = Bench { machine, ..Bench::new() };
        let own = Proof::Certificate(bench.enrol(token(), "k1").unwrap());
        bench.retire().unwrap();
        assert!(bench.enrol(own.clone(), "k2").is_err() && bench.enrol(token(), "k2").is_err());
        bench.invite();
        assert_eq!(bench.enrol(own, "k2").is_ok(), machine.is_empty());
    }
}

#[test]
fn a_name_belongs_to_one_cluster_and_only_an_admin_renames_it() {
    let mut bench = Bench::new();
    let taken = AccessRefusal::NameTaken { name: "east".into(), uid: "uid".into() };
    assert_eq!(bench.register("east", "other", true), Err(taken.into()));
    bench.register("thief", "uid", false).unwrap();
    assert!(!bench.state.was_named("thief", "east"));
    bench.register("west", "uid", true).unwrap();
    assert!(bench.state.was_named("west", "east") && bench.enrol(token(), "k").is_err());
    bench.register("east", "other", false).unwrap();
    assert!(!bench.state.was_named("west", "east") && bench.enrol(token(), "k").is_err());
}

#[test]
fn a_recovery_needs_nodes_of_every_registered_cluster() {
    let mut bench = Bench::new();
    bench.state.start_recovery("c", "another");
    bench.apply(Command::SkipNode(node("west"))).unwrap();
    let finish = Command::FinishRecovery { nodes: vec![node("west")] };
    assert_eq!(bench.apply(finish.clone()), Err(AccessRefusal::Unlisted("east".into()).into()));
    bench.apply(AccessCommand::Forget("east".into())).unwrap();
    assert_eq!(bench.apply(finish), Ok(Done::Recovered));
}

#[test]
fn a_recovery_waits_for_the_machine_that_has_the_certificate() {
    let mut bench = Bench::new();
    bench.apply(Command::RaiseVersion(VERSION)).unwrap();
    bench.enrol(token(), "k").unwrap();
    bench.state.start_recovery("c", "another");
    for (machine, has_reported) in [("m2", false), ("m1", true)] {
        let (node, machine_id) = (node("east"), machine.into());
        let report =
            NodeReport { node: node.clone(), machine_id, last: true, ..Default::default() };
        bench.apply(Command::Report(report)).unwrap();
        let status = bench.state.report_status(&node);
        assert_eq!(status == Some(ReportStatus::Done), has_reported, "{machine}: {status:?}");
    }
}

#[test]
fn revocations_and_registrations_are_limited() {
    let mut bench = Bench::new();
    let revoked = (0..2 * MAX_REVOCATIONS).filter(|i| bench.revoke(&format!("admin/{i}")).is_ok());
    assert_eq!(revoked.count(), MAX_REVOCATIONS);
    (0..2 * MAX_CLUSTERS).for_each(|i| drop(bench.register(&i.to_string(), "uid", false)));
    assert_eq!(bench.state.registrations().len(), MAX_CLUSTERS);
    assert!(bench.register("east", "uid", false).is_ok() && bench.revoke("admin/0").is_ok());
}
