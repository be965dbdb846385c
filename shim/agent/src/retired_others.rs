//! The file `retirements` in the state folder: the machines that the cluster has retired last. A recovery gets them back from
//! here, if the cluster has lost them.

use prost::Message as _;
use quorate_proto::limits::{MAX_NAME_BYTES, MAX_RETIREMENTS};
use quorate_proto::v1;
use quorate_shim::durable;
use quorate_shim::statedir::StateDir;
use quorate_text::bounded;

const FILE: &str = "retirements";
/// More than the longest list needs.
const MAX_BYTES: usize = 3 * MAX_NAME_BYTES * MAX_RETIREMENTS;

/// Handles the first answer to a report. Returns the list that the report has to bring.
pub(crate) fn on_answer(dir: &StateDir, answer: &v1::ReportResponse) -> Option<v1::Retirements> {
    let kept = bounded::read(&dir.path().join(FILE), MAX_BYTES).ok();
    let kept = kept.and_then(|bytes| v1::Retirements::decode(&bytes[..]).ok());
    let Some(present) = &answer.retirements else { return kept };
    if present.machines != kept.unwrap_or_default().machines
        && let Err(error) =
            durable::write_bytes(dir.path(), FILE.as_ref(), &present.encode_to_vec())
    {
        tracing::warn!(%error, "cannot write the file `{FILE}` in the state folder");
    }
    None
}
