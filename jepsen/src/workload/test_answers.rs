//! Outcomes of calls for tests of generators.

use crate::history::call::{Answer, Call, Refused, Revision};
use crate::history::operation::Outcome;

const REVISION: Revision = Revision { index: 1, position: 0 };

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
