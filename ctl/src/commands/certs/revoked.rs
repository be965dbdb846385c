//! `quoratectl certs revoked`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, Cell, Column, Row};
use quorate_ctl_core::{query, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use serde::Serialize;

use crate::verb::Verb;

/// List the identities and keys that are refused
///
/// SOURCE is revoke for those of certs revoke, and setting for those of the replicas' --refuse.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl certs revoked")]
pub(crate) struct Revoked {}

impl Verb for Revoked {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = connect(options).await?;
        let all = query::revocations(&session).await?;
        let revoked =
            all.revocations.into_iter().map(|v1::Revocation { subject, note, wall_ms, .. }| {
                RevokedSubject {
                    subject,
                    source: "revoke",
                    since: time::rfc3339(wall_ms),
                    since_ms: wall_ms,
                    note,
                }
            });
        let refused = all.refused.into_iter().map(|subject| RevokedSubject {
            subject,
            source: "setting",
            ..Default::default()
        });
        output::List::new(session.output).write_all(&revoked.chain(refused).collect::<Vec<_>>())
    }
}

#[derive(Default, Serialize)]
struct RevokedSubject {
    subject: String,
    source: &'static str,
    since: Option<String>,
    #[serde(skip)]
    since_ms: u64,
    note: String,
}

impl Row for RevokedSubject {
    const KEY: &'static str = "revocations";
    const EMPTY: &'static str = "nothing is revoked";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SUBJECT", |row| Cell::whole(&row.subject)),
        Column::new("SOURCE", |row| Cell::whole(row.source)),
        Column::narrow("AGE", |row| Cell::age(row.since_ms)),
        Column::wide("SINCE", |row| Cell::Time(row.since_ms)),
        Column::new("NOTE", |row| Cell::Text(row.note.clone())),
    ];

    fn name(&self) -> String {
        self.subject.clone()
    }
}
