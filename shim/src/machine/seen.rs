//! The file `seen`: the newest answer that this node has had from its cluster. Each call sends it along, so that a cluster
//! that has gone back in time notices before it answers.
//!
//! It is neither synced nor locked. If it is lost or torn, the cluster notices by the agent's next report.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;

use quorate_proto::v1;
use quorate_text::bounded;
use serde::{Deserialize, Serialize};

use crate::durable::{self, Kind};
use crate::statedir::StateDir;

const FILE: &str = "seen";

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    incarnation: String,
    /// Index and position.
    revision: (u64, u32),
}

impl Seen {
    /// What a node has seen after this answer.
    pub(crate) fn after(before: Option<Seen>, answer: &v1::Header) -> Seen {
        let v1::Revision { index, position } = answer.revision.unwrap_or_default();
        let before = before.filter(|it| it.incarnation == answer.incarnation);
        let revision = before.map(|it| it.revision).unwrap_or_default().max((index, position));
        Seen { incarnation: answer.incarnation.clone(), revision }
    }

    pub(crate) fn to_wire(&self) -> v1::Seen {
        let (index, position) = self.revision;
        v1::Seen {
            incarnation: self.incarnation.clone(),
            revision: Some(v1::Revision { index, position }),
        }
    }
}

pub(crate) fn read(dir: &StateDir) -> Option<Seen> {
    durable::read(&dir.path().join(FILE), Kind::Seen).ok()?
}

/// Overwrites the file in place, because a new one would cost each ADD much more.
pub(crate) fn write(dir: &StateDir, seen: &Seen) -> io::Result<()> {
    let path = dir.path().join(FILE);
    let bytes = durable::encode(Kind::Seen, seen)?;
    let mut file = bounded::open(
        OpenOptions::new().write(true).create(true).truncate(false).mode(0o600),
        &path,
    )?;
    file.write_all(&bytes)?;
    file.set_len(bytes.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(incarnation: &str, index: u64) -> v1::Header {
        let revision = Some(v1::Revision { index, position: 0 });
        v1::Header { incarnation: incarnation.into(), revision, ..Default::default() }
    }

    #[test]
    fn the_file_follows_the_newest_answer() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        for (header, expected) in [
            (answer("long-one", 1_000), Some(1_000)),
            (answer("long-one", 999), Some(1_000)),
            (answer("two", 5), Some(5)),
        ] {
            write(&dir, &Seen::after(read(&dir), &header)).unwrap();
            assert_eq!(read(&dir).map(|it| it.revision.0), expected, "{header:?}");
        }
    }
}
