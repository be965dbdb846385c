//! G12, G14, and G1 for pods with lasting names.

use std::collections::BTreeSet;

use super::*;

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
        namespace: "shop".to_owned(),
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
    let after_a_migration = |is_stopped, next: &Identity| {
        let mut run = ScriptedRun::new();
        run.leader_holds(RangeService::Unserved, false);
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
    after_a_migration(false, &db).breaks("G14", "has had");
    after_a_migration(false, &vm).is_fine();
    after_a_migration(true, &db).is_fine();
}

#[test]
fn a_backup_can_take_a_spare_address_for_another_machine_but_not_that_of_a_guest() {
    let (web, other) = (Identity::Vm("web".into()), Identity::Vm("other".into()));
    let loses_101 = |is_replugged, [guest, spare]: [u8; 2]| {
        let mut run = ScriptedRun::new();
        run.leader_holds(RangeService::Unserved, false);
        start_in(&mut run, ("a", &other), false, 101, 3);
        run.down(&container("a"));
        start_in(&mut run, (if is_replugged { "a" } else { "b" }, &other), false, 110, 5);
        start_in(&mut run, ("c", &web), false, guest, 6);
        start_in(&mut run, ("d", &web), false, spare, 7);
        start_in(&mut run, ("e", &web), false, 103, 8);
        run.down(&container("c"));
        run.down(&container("d"));
        run.record(RunEvent::AllDisksLost);
        run.leader_holds(RangeService::Unserved, false);
        run.up(&container("f"), &[101]);
        run.findings().iter().any(|one| one.guarantee == "G14")
    };
    assert!(!loses_101(true, [102, 101]));
    assert!(loses_101(false, [102, 101]));
    assert!(loses_101(true, [101, 102]));
}

#[test]
fn a_claim_without_a_pod_can_take_a_spare_address_only_if_the_saved_state_has_it() {
    let (web, claim) = (Identity::Vm("web".into()), container("claim-a"));
    let is_protected = |saved_after: usize| {
        let mut run = ScriptedRun::new();
        run.leader_holds(RangeService::Unserved, false);
        for step in 0..3 {
            match step {
                1 => run.add(&claim, 1, 101, 3, true),
                2 => run.del(&claim, 2, &[101], 4),
                _ => {}
            }
            if step == saved_after {
                run.record(RunEvent::StateSaved { began: run.now + 1 });
            }
        }
        start_in(&mut run, ("c", &web), false, 102, 6);
        start_in(&mut run, ("d", &web), false, 101, 7);
        start_in(&mut run, ("e", &web), false, 103, 8);
        run.down(&container("d"));
        run.record(RunEvent::AllDisksLost);
        run.leader_holds(RangeService::Unserved, false);
        run.up(&container("f"), &[101]);
        run.findings().iter().any(|one| one.guarantee == "G14")
    };
    assert_eq!([0, 1, 2].map(is_protected), [true, false, true]);
}

#[test]
fn a_guest_under_whereabouts_is_safe_while_the_cluster_knows_one_of_its_launcher_pods() {
    let look = |run: &mut ScriptedRun, of_guests: &[u8]| {
        run.record(RunEvent::RoundEnded { node: "n".to_owned(), began: run.now });
        let addresses = [1, 2].map(ip).into();
        let of_guests = of_guests.iter().copied().map(ip).collect();
        let of_others = [].into();
        run.record(RunEvent::AddressesListed { began: run.now, addresses, of_guests, of_others });
    };
    let migrate = |at_first: &[u8], is_target_found, is_returned, at_last: &[u8]| {
        let mut run = ScriptedRun::new();
        run.leader_holds(RangeService::Served, false);
        run.foreign_up("a", 1, Some("web"));
        look(&mut run, at_first);
        run.foreign_up("b", 2, Some("web"));
        if is_target_found {
            look(&mut run, &[at_first, &[2]].concat());
        }
        run.down(&container("a"));
        if is_returned {
            run.leader_holds(RangeService::Returned, false);
        }
        look(&mut run, at_last);
        run
    };
    migrate(&[1], true, false, &[1, 2]).is_fine();
    migrate(&[1], true, false, &[2]).breaks("G14", "no launcher pod owns");
    migrate(&[1], false, false, &[2]).is_fine();
    migrate(&[1], true, true, &[2]).is_fine();
    // Quorate had given the address to another pod too.
    migrate(&[], true, false, &[2]).is_fine();

    // The same for a launcher pod of another machine that never came up, unless the guest was known by then.
    let is_reported = |is_known| {
        let mut run = ScriptedRun::new();
        run.leader_holds(RangeService::Served, false);
        run.foreign_up("a", 1, Some("web"));
        if is_known {
            look(&mut run, &[1]);
        }
        let mut action = add(&container("x"), "x", 1);
        if let Action::Add { identity, .. } = &mut action {
            *identity = Some(Identity::Vm("other".into()));
        }
        run.call(action, allocated(&[1], 3));
        run.foreign_up("b", 2, Some("web"));
        look(&mut run, &[1, 2]);
        run.down(&container("a"));
        look(&mut run, &[2]);
        run.findings().iter().any(|one| one.guarantee == "G14")
    };
    assert!(!is_reported(false));
    assert!(is_reported(true));
}

#[test]
fn a_recovery_keeps_the_address_of_a_guest_that_has_migrated_in_the_outage() {
    let look = |run: &mut ScriptedRun, shown: &[u8]| {
        let of_guests: BTreeSet<_> = shown.iter().copied().map(ip).collect();
        let (began, addresses, of_others) = (run.now, of_guests.clone(), [].into());
        run.record(RunEvent::AddressesListed { began, addresses, of_guests, of_others });
    };
    let migrate = |in_backup: &[u8], then: &dyn Fn(&mut ScriptedRun), shown: &[u8]| {
        let mut run = ScriptedRun::new();
        run.leader_holds(RangeService::Served, false);
        run.foreign_up("a", 1, Some("web"));
        run.record(RunEvent::RoundEnded { node: "n".to_owned(), began: run.now });
        look(&mut run, &[1]);
        run.record(RunEvent::OutageBegan {
            of_others: in_backup.iter().copied().map(ip).collect(),
        });
        run.foreign_up("b", 2, Some("web"));
        run.down(&container("a"));
        then(&mut run);
        run.record(RunEvent::AllDisksLost);
        run.leader_holds(RangeService::Served, true);
        run.leader_holds(RangeService::Served, false);
        look(&mut run, shown);
        run
    };
    migrate(&[], &|_| {}, &[1, 2]).is_fine();
    migrate(&[], &|_| {}, &[2]).breaks("G14", "no launcher pod owns");
    migrate(&[1], &|_| {}, &[2]).is_fine();
    for vm in [None, Some("erp")] {
        let reused = |run: &mut ScriptedRun| {
            run.foreign_up("c", 1, vm);
            run.down(&container("c"));
        };
        migrate(&[], &reused, &[2]).is_fine();
    }
    let restarted = |run: &mut ScriptedRun| {
        run.down(&container("b"));
        run.foreign_up("c", 2, Some("web"));
    };
    migrate(&[], &restarted, &[2]).is_fine();
}

#[test]
fn a_launcher_pod_in_a_backup_ends_if_a_survivor_has_an_address_that_it_keeps() {
    let (vm, db) = (Identity::Vm("web".into()), Identity::Service("db-0".into()));
    let with_a_survivor_at = |address| {
        let mut run = ScriptedRun::new();
        start_in(&mut run, ("a", &vm), false, 101, 3);
        start_in(&mut run, ("b", &vm), false, 102, 4);
        for (name, address, index) in [("a", 101, 5), ("b", 102, 6)] {
            run.down(&container(name));
            run.del(&container(name), index, &[address], index);
        }
        run.now += 5_000 * MS;
        start(&mut run, "c", &db, address, 7);
        run.record(RunEvent::AllDisksLost);
        run.list(&[(102, &container("b"))], 5);
        run.list(&[(address, &container("c"))], 6);
        run
    };
    with_a_survivor_at(101).is_fine();
    with_a_survivor_at(103).breaks("G9", "was lost");
}
