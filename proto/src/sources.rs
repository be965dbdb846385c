//! Which of the backups and surviving states of a lost cluster are the newest.

use std::cmp::Ordering;

use crate::v1::{BackupHead, BackupSettingsRequest, Basis, Point, Revision, Seen};

/// Most backups from which a cluster is formed: one for the settings, and one for the allocations.
pub const MAX_BACKUPS: usize = 2;
/// Length of an origin.
const ORIGIN: usize = 8;

/// The number with which an incarnation begins, unless it is of old data. Later ones have a higher one.
pub fn serial(incarnation: &str) -> Option<u64> {
    incarnation.split_once('-')?.0.parse().ok()
}

/// The part of an incarnation that names its installation. A recovery keeps the origin of its data.
pub fn origin(incarnation: &str) -> &str {
    incarnation.split('-').nth(1).or(incarnation.get(..ORIGIN)).unwrap_or(incarnation)
}

/// How old the data in a backup is. That of a recovering cluster is as old as what the recovery began with.
pub fn basis_of(head: &BackupHead) -> Basis {
    head.basis.clone().unwrap_or_else(|| {
        let own = Some(Point {
            incarnation: head.incarnation.clone(),
            revision: head.revision,
            term: head.term,
            clock_ns: head.clock_ns,
            is_settings_backup: head.settings.is_some(),
            settings_kept: head.settings_kept,
        });
        match head.settings {
            Some(_) => {
                Basis { settings: own, addresses: None, settings_wall_ms: head.made_wall_ms }
            }
            None => Basis { settings: own.clone(), addresses: own, settings_wall_ms: 0 },
        }
    })
}

/// Whether a backup has newer settings or allocations than that basis.
pub fn improves(head: &BackupHead, basis: &Basis) -> bool {
    let own = basis_of(head);
    is_later(&own.settings, &basis.settings) || is_later(&own.addresses, &basis.addresses)
}

/// Whether a cluster has gone back in time between an `earlier` backup and this one.
pub fn is_behind(head: &BackupHead, earlier: &BackupHead) -> bool {
    if head.incarnation != earlier.incarnation {
        return serial(&head.incarnation) < serial(&earlier.incarnation);
    }
    place(head.revision) < place(earlier.revision)
        || head.clock_ns < earlier.clock_ns
        || place(head.settings_kept) < place(earlier.settings_kept)
}

/// A revision as a value that can be compared.
fn place(revision: Option<Revision>) -> Option<(u64, u32)> {
    revision.map(|it| (it.index, it.position))
}

/// The position of the backup with the newest settings; of the first one if none is newer.
pub fn newest_settings(heads: &[&BackupHead]) -> Option<usize> {
    newest(heads, |basis| basis.settings).map(|(at, _)| at)
}

/// The position of the backup with the newest allocations, if any has some.
pub fn newest_addresses(heads: &[&BackupHead]) -> Option<usize> {
    newest(heads, |basis| basis.addresses).and_then(|(at, point)| point.and(Some(at)))
}

fn newest(
    heads: &[&BackupHead],
    part: fn(Basis) -> Option<Point>,
) -> Option<(usize, Option<Point>)> {
    let points = heads.iter().map(|head| part(basis_of(head))).enumerate();
    points.reduce(|best, next| if is_later(&next.1, &best.1) { next } else { best })
}

/// Two incarnations of old data have no order, so neither is later.
fn is_later(one: &Option<Point>, other: &Option<Point>) -> bool {
    let (Some(one), Some(other)) = (one, other) else { return one.is_some() };
    if one.incarnation != other.incarnation {
        return serial(&one.incarnation) > serial(&other.incarnation);
    }
    // A replaced leader can have a longer log than the replicas that went on without it.
    let by_term =
        if one.term > 0 && other.term > 0 { one.term.cmp(&other.term) } else { Ordering::Equal };
    // Not the other way round: a replaced leader can have a later one that was never committed.
    let is_kept_later = |copy: &Point, other: &Point| {
        copy.is_settings_backup && place(copy.settings_kept) > place(other.settings_kept)
    };
    let by_kept = is_kept_later(one, other).cmp(&is_kept_later(other, one));
    let by_revision = place(one.revision).cmp(&place(other.revision));
    // Within one history, revision and time rise together. Otherwise old disks have run on for a moment, or a replaced leader
    // has. A settings backup is then from the history that the operator knows.
    let is_one_history = one.clock_ns == 0
        || other.clock_ns == 0
        || [Ordering::Equal, by_revision].contains(&one.clock_ns.cmp(&other.clock_ns));
    let by_kind = if is_one_history {
        Ordering::Equal
    } else {
        one.is_settings_backup.cmp(&other.is_settings_backup)
    };
    by_term.then(by_kept).then(by_kind).then(by_revision).is_gt()
}

/// How the controller asks for the settings, if they have changed since the backup that it has `kept`. That also shows a cluster that
/// it has gone back in time.
pub fn request_of_controller(kept: Option<&BackupHead>) -> BackupSettingsRequest {
    let first = BackupSettingsRequest { is_for_controller: true, ..Default::default() };
    let Some(head) = kept else { return first };
    BackupSettingsRequest {
        known_fingerprint: head.settings.clone().unwrap_or_default().fingerprint,
        seen: Some(Seen { incarnation: head.incarnation.clone(), revision: head.revision }),
        seen_clock_ns: head.clock_ns,
        seen_settings_kept: head.settings_kept,
        ..first
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::SettingsHead;

    fn whole(incarnation: &str, index: u64) -> BackupHead {
        let revision = Some(Revision { index, position: 0 });
        BackupHead { incarnation: incarnation.into(), revision, ..BackupHead::default() }
    }

    fn settings(incarnation: &str, index: u64) -> BackupHead {
        BackupHead { settings: Some(SettingsHead::default()), ..whole(incarnation, index) }
    }

    fn chosen(heads: &[BackupHead]) -> (Option<usize>, Option<usize>) {
        let heads = Vec::from_iter(heads);
        (newest_settings(&heads), newest_addresses(&heads))
    }

    #[test]
    fn settings_and_allocations_are_chosen_apart() {
        assert_eq!(chosen(&[]), (None, None));
        assert_eq!(chosen(&[settings("9-a", 5)]), (Some(0), None));
        assert_eq!(chosen(&[whole("9-a", 4), settings("9-a", 5)]), (Some(1), Some(0)));
        assert_eq!(chosen(&[settings("9-a", 5), whole("9-a", 6)]), (Some(1), Some(1)));
    }

    #[test]
    fn a_later_incarnation_wins_over_a_higher_revision() {
        assert_eq!(chosen(&[whole("9-a", 400), whole("10-a", 150)]), (Some(1), Some(1)));
        assert_eq!(chosen(&[whole("abc", 400), whole("10-abc", 150)]), (Some(1), Some(1)));
        assert_eq!(chosen(&[whole("abc", 1), whole("def", 150)]), (Some(0), Some(0)));
    }

    #[test]
    fn a_settings_backup_wins_over_old_disks_unless_these_have_passed_its_revision_and_its_time() {
        let backup = BackupHead { clock_ns: 500, ..settings("9-a", 50) };
        for (index, clock_ns, backup_wins) in [
            (60, 400, true),
            (50, 400, true),
            (40, 600, true),
            (60, 500, false),
            (60, 600, false),
            (60, 0, false),
        ] {
            let disks = BackupHead { clock_ns, ..whole("9-a", index) };
            assert_eq!(improves(&backup, &basis_of(&disks)), backup_wins, "{index}, {clock_ns}");
            assert_eq!(chosen(&[backup.clone(), disks]).0 == Some(0), backup_wins);
        }
    }

    #[test]
    fn the_controllers_copy_wins_over_old_disks_however_long_they_have_run() {
        let kept_at = |index| Some(Revision { index, position: 0 });
        let copy = BackupHead { clock_ns: 500, settings_kept: kept_at(51), ..settings("9-a", 50) };
        for (settings_kept, is_old) in
            [(None, true), (kept_at(30), true), (kept_at(51), false), (kept_at(70), false)]
        {
            for later in [whole("9-a", 80), settings("9-a", 80)] {
                let later = BackupHead { clock_ns: 900, settings_kept, ..later };
                assert_eq!(improves(&copy, &basis_of(&later)), is_old, "{later:?}");
                assert_eq!(is_behind(&later, &copy), is_old, "{later:?}");
                assert_eq!(chosen(&[later, copy.clone()]).0 == Some(1), is_old);
            }
        }
    }

    #[test]
    fn a_cluster_is_behind_by_its_incarnation_its_revision_or_its_time() {
        let at =
            |incarnation, index, clock_ns| BackupHead { clock_ns, ..settings(incarnation, index) };
        for (head, expected) in [
            (at("9-a", 50, 500), false),
            (at("10-a", 1, 1), false),
            (at("8-a", 60, 600), true),
            (at("9-a", 40, 600), true),
            (at("9-a", 60, 400), true),
        ] {
            assert_eq!(is_behind(&head, &at("9-a", 50, 500)), expected, "{head:?}");
        }
    }

    #[test]
    fn of_two_survivors_the_later_term_wins() {
        let kept = |term, index| BackupHead { term, ..whole("9-a", index) };
        assert_eq!(chosen(&[kept(2, 90), kept(3, 80)]), (Some(1), Some(1)));
        assert_eq!(chosen(&[kept(2, 70), settings("9-a", 80)]), (Some(1), Some(0)));
    }

    #[test]
    fn a_recovering_cluster_is_as_old_as_what_it_began_with() {
        let recovering = |basis| BackupHead { basis: Some(basis), ..whole("99-b", 900) };
        let (empty, backup) = (recovering(Basis::default()), settings("9-a", 5));
        assert_eq!(chosen(&[empty, backup.clone()]), (Some(1), None));
        assert!(improves(&backup, &Basis::default()));
        assert!(!improves(&backup, &basis_of(&backup)));
        assert!(!improves(&recovering(basis_of(&backup)), &basis_of(&backup)));
        assert!(improves(&whole("9-a", 1), &basis_of(&backup)), "it has allocations");
    }
}
