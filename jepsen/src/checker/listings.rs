//! Checks each listing on its own, in every workload: an address has one owner.

use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::Answer;
use crate::history::operation::Outcome as Ended;
use crate::history::owner::Owner;

/// Checks all listings, including stale ones: no state may have two owners of one address.
pub fn check(subject: Subject<'_>) -> Verdict {
    let (mut findings, mut listings, mut rows) = (Vec::new(), 0, 0);
    for operation in subject.operations {
        let Ended::Ok(Answer::List { owners, .. }) = &operation.outcome else { continue };
        listings += 1;
        rows += owners.len() as u64;
        for (address, owner) in owners.repeated() {
            let is_other_launcher = |first: &&Owner| *first != owner && first.is_one_with(owner);
            let Some(first) = owners.get(address).filter(|first| !is_other_launcher(first)) else {
                continue;
            };
            let what = format!("{address} is listed twice: for {first} and for {owner}");
            findings.push(Finding::of("G1", what, &[operation]));
        }
    }
    findings.truncate(FINDINGS);
    let mut verdict =
        Verdict::of("listings", findings, counts([("listings", listings), ("rows", rows)]));
    if listings == 0 {
        // Other checkers decide about runs without listings.
        verdict.outcome = super::Outcome::Valid;
        verdict.note = "there were no listings".to_owned();
    }
    verdict
}

#[cfg(test)]
mod tests {
    use crate::checker::Outcome;
    use crate::checker::tests::history::History;

    #[test]
    fn an_address_that_is_listed_twice_breaks_g1() {
        let mut history = History::new().list((0, 5), &[("10.0.0.1", "a"), ("10.0.0.2", "b")]);
        assert_eq!(history.check(super::check).outcome, Outcome::Valid);
        history = history.list((6, 9), &[("10.0.0.1", "a"), ("10.0.0.1", "b")]);
        let verdict = history.check(super::check);
        assert_eq!(verdict.outcome, Outcome::Invalid);
        let [finding] = &verdict.findings[..] else { panic!("{verdict:?}") };
        assert_eq!(finding.guarantee, "G1");
        assert!(finding.what.contains("10.0.0.1"), "{}", finding.what);
    }

    #[test]
    fn a_history_without_listings_is_valid() {
        assert_eq!(History::new().check(super::check).outcome, Outcome::Valid);
    }
}
