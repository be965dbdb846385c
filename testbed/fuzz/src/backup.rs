//! A backup, from its file to the first state of a new cluster.

use std::collections::BTreeMap;

use quorate_proto::backup::{self, Reader};
use quorate_server::storage::{parse_record, state};
use quorate_state::record::Basis;
use quorate_state::{OtherSources, State};

use crate::shown;

pub(crate) fn restore(input: &[u8]) -> bool {
    let Some(mut state) = load(&with_checksums(input)) else { return false };
    state.restore("new", "1-new", Basis::default(), &OtherSources::default());
    true
}

/// As a replica does it, but without the database and the digest, which a fuzzer cannot guess.
fn load(file: &[u8]) -> Option<State> {
    let mut reader = shown(Reader::open(file))?;
    let mut sorted = BTreeMap::new();
    while let Some(records) = shown(reader.next_records())? {
        let of_state = records.into_iter().filter(|it| parse_record(&it.key).is_ok());
        sorted.extend(of_state.map(|it| (it.key.into(), it.value.into())));
    }
    shown(state::build(sorted.into_iter())).filter(State::is_whole)
}

/// The file with the right checksum in each part.
fn with_checksums(input: &[u8]) -> Vec<u8> {
    let mut file = input.to_vec();
    let mut rest = file.get_mut(backup::opening().len()..).unwrap_or_default();
    while let Some(([a, b, c, d, checksum @ ..], after)) = rest.split_first_chunk_mut::<8>()
        && let length = u32::from_le_bytes([*a, *b, *c, *d]) as usize
        && let Some((content, next)) = after.split_at_mut_checked(length)
    {
        *checksum = crc32fast::hash(content).to_le_bytes();
        rest = next;
    }
    file
}
