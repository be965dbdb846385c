//! The guard: how much may be released at once, and after what time.

use quorate_agent::reconcile::Revision;
use quorate_agent::reconcile::guard::Guard;
use quorate_shim::attachment::Attachment;

use crate::reconcile::rules::attachment;

const AGREE: u64 = 600;

fn many(count: usize) -> Vec<Attachment> {
    (0..count).map(|n| attachment(&format!("c{n}"))).collect()
}

fn admit(guard: &mut Guard, gone: &[Attachment], held: usize, now: u64) -> usize {
    let gone: Vec<(&Attachment, Revision)> =
        gone.iter().map(|attachment| (attachment, Revision(7, 0))).collect();
    guard.admit(&gone, held, now, AGREE).into_iter().filter(|admitted| *admitted).count()
}

#[test]
fn more_than_half_is_released_at_once_only_if_it_is_little() {
    for (gone, held, expected) in
        [(0, 0, 0), (9, 9, 9), (10, 20, 10), (10, 19, 0), (10, 10, 0), (50, 100, 50), (51, 100, 0)]
    {
        let mut guard = Guard::default();
        assert_eq!(admit(&mut guard, &many(gone), held, 1_000), expected, "{gone} of {held}");
    }
}

#[test]
fn attachments_that_looked_gone_for_long_enough_are_released() {
    let mut guard = Guard::default();
    let gone = many(20);
    assert_eq!(admit(&mut guard, &gone, 20, 1_000), 0);
    assert_eq!(admit(&mut guard, &gone, 20, 1_599), 0);
    // An attachment that looks gone only now waits for its own time.
    assert_eq!(admit(&mut guard, &many(21), 21, 1_600), 20);
}

#[test]
fn an_attachment_that_came_back_meanwhile_waits_again() {
    let mut guard = Guard::default();
    assert_eq!(admit(&mut guard, &many(20), 20, 1_000), 0);
    assert_eq!(admit(&mut guard, &many(20)[1..], 20, 1_300), 0);
    assert_eq!(admit(&mut guard, &many(20), 20, 1_600), 19);
}

#[test]
fn after_a_newer_add_an_attachment_waits_again() {
    let mut guard = Guard::default();
    let gone = many(20);
    assert_eq!(admit(&mut guard, &gone, 20, 1_000), 0);
    let mut with_revisions: Vec<(&Attachment, Revision)> =
        gone.iter().map(|attachment| (attachment, Revision(7, 0))).collect();
    with_revisions[0].1 = Revision(7, 1);
    let admitted = guard.admit(&with_revisions, 20, 1_600, AGREE);
    assert!(!admitted[0] && admitted[1..].iter().all(|admitted| *admitted));
}

#[test]
fn a_pass_in_which_nothing_looks_gone_restarts_the_time() {
    let mut guard = Guard::default();
    let gone = many(20);
    assert_eq!(admit(&mut guard, &gone, 20, 1_000), 0);
    assert_eq!(admit(&mut guard, &[], 20, 1_300), 0);
    assert_eq!(admit(&mut guard, &gone, 20, 1_600), 0);
    assert_eq!(admit(&mut guard, &gone, 20, 2_200), 20);
}
