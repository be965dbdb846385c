//! Outcomes of calls for tests, and a loop that gives them to a generator.

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::definition::Generator;
use crate::history::call::{Answer, Call, Refused, Revision};
use crate::history::operation::Outcome;

const REVISION: Revision = Revision { index: 1, position: 0 };

/// Lets a generator make so many calls, and returns them. Only its choices depend on `seed`; those of `answer` do not.
pub(crate) fn play<G: Generator>(
    mut generator: G,
    seed: u64,
    turns: usize,
    answer: impl Fn(&G, &Call, &mut StdRng) -> Outcome,
) -> Vec<Call> {
    let (mut choices, mut answers) = (StdRng::seed_from_u64(seed), StdRng::seed_from_u64(1));
    let turn = |_| {
        let call = generator.next(&mut choices).unwrap();
        let outcome = answer(&generator, &call, &mut answers);
        generator.learn(&call, &outcome);
        call
    };
    (0..turns).map(turn).collect()
}

/// A successful ADD.
pub(crate) fn allocated(address: &str) -> Outcome {
    let addresses = vec![address.to_owned()];
    Outcome::Ok(Answer::Allocate { revision: REVISION, addresses, fresh: true })
}

/// A successful DEL or abort that released these addresses.
pub(crate) fn freed(call: &Call, addresses: &[&str]) -> Outcome {
    let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
    Outcome::Ok(match call {
        Call::Abort { .. } => Answer::Abort { revision: REVISION, addresses },
        _ => Answer::Release { revision: REVISION, addresses },
    })
}

/// A call that the service refused.
pub(crate) fn refused(call: &Call, reason: &str) -> Outcome {
    Outcome::Fail(Refused {
        f: call.name().to_owned(),
        reason: reason.to_owned(),
        decided: true,
        message: String::new(),
    })
}

/// A call with unknown outcome.
pub(crate) fn unknown() -> Outcome {
    Outcome::Unknown(String::new())
}
