//! G12, G14, and G1 for pods with lasting names.

use super::*;
use crate::event::Identity;

/// A pod of that identity gets an address of the pool `slow`, and uses it.
fn start(run: &mut ScriptedRun, name: &str, identity: &Identity, address: u8, index: u64) {
    start_in(run, (name, identity), true, address, index);
}

fn start_in(
    run: &mut ScriptedRun,
    (name, identity): (&str, &Identity),
    live_migration: bool,
    address: u8,
    index: u64,
) {
    let action = Action::Add {
        attachment: container(name),
        pod_uid: name.to_owned(),
        identity: Some(identity.clone()),
        live_migration,
        stamp: stamp(index),
        slots: vec![vec!["slow".to_owned()]],
    };
    run.call(action, allocated(&[address], index));
    run.up(&container(name), &[address]);
}

#[test]
fn only_launcher_pods_of_one_virtual_machine_share_and_they_must() {
    let (vm, db) = (Identity::Vm("web".into()), Identity::Service("db-0".into()));
    let both = |first: &Identity, second: &Identity, address| {
        let mut run = ScriptedRun::new();
        start(&mut run, "a", first, 101, 3);
        start(&mut run, "b", second, address, 4);
        run.list(&[(101, &container("a")), (address, &container("b"))], 4);
        run
    };
    both(&vm, &vm, 102).breaks("G12", "its virtual machine has");
    both(&vm, &Identity::Vm("other".into()), 101).breaks("G1", "at the same time");
    both(&db, &db, 101).breaks("G1", "listed twice");
    both(&db, &db, 102).is_fine();
    let mut run = both(&vm, &vm, 101);
    run.down(&container("a"));
    run.del(&container("a"), 5, &[101], 5);
    run.is_fine();
    run.list(&[], 5);
    run.breaks("G7", "taken away");
}

#[test]
fn a_name_that_returns_gets_its_address() {
    let returns_with = |address| {
        let (mut run, db) = (ScriptedRun::default(), Identity::Service("db-0".into()));
        let pool =
            Pool { name: "slow".into(), addresses: [ip(101), ip(102)].into(), cool_down_ms: 2_000 };
        run.call(Action::CreatePool(pool), Answer::Done { revision: revision(2) });
        start(&mut run, "a", &db, 101, 3);
        run.down(&container("a"));
        run.del(&container("a"), 4, &[101], 4);
        start(&mut run, "b", &db, address, 5);
        run
    };
    returns_with(101).is_fine();
    returns_with(102).breaks("G12", "waited for it");
}

#[test]
fn the_address_of_a_guest_is_safe_until_its_last_launcher_pod_ends() {
    let (vm, db) = (Identity::Vm("web".into()), Identity::Service("db-0".into()));
    let after_a_migration = |version, is_stopped, next: &Identity| {
        let mut run = ScriptedRun::new();
        run.leader_holds(version, RangeService::Unserved, false);
        start_in(&mut run, ("a", &vm), false, 101, 3);
        start_in(&mut run, ("b", &vm), false, 102, 4);
        run.down(&container("a"));
        run.del(&container("a"), 5, &[101], 5);
        if is_stopped {
            run.down(&container("b"));
        }
        run.now += 5_000 * MS;
        start_in(&mut run, ("c", next), false, 101, 6);
        run
    };
    after_a_migration(3, false, &db).breaks("G14", "has had");
    after_a_migration(3, false, &vm).is_fine();
    after_a_migration(3, true, &db).is_fine();
    after_a_migration(2, false, &db).is_fine();
}
