//! `quoratectl support-bundle`

mod aliases;
mod view;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_ctl_core::doctor::survey::Survey;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::{self, pages};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::duplicate::Duplicates;
use quorate_ctl_core::view::event::Event;
use quorate_ctl_core::view::placement;
use quorate_ctl_core::{doctor, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::json as as_json;
use serde_json::{Value, json};

use super::leaks::Leak;
use super::pool::view::Pool;
use super::reservation::view::Reservation;
use crate::verb::Verb;
use view::Bundle;

/// Most items of a list that can be very long.
const MOST: usize = 5_000;

/// Pack what a maintainer needs into one file
///
/// The file is a tar.gz of JSON files: the findings of doctor, replicas, agents, duplicates, pools, and up to 5,000
/// each of reservations, addresses, changes and calls of operators. It has no keys and no certificates. What cannot be read is
/// left out, and named.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl support-bundle --anonymize")]
pub(crate) struct SupportBundle {
    /// The file to write
    #[arg(default_value = "quorate-support.tar.gz")]
    file: PathBuf,
    /// Replace names, and drop the other words of notes and messages. IP addresses stay. The real names go to
    /// FILE.names.json, for you alone
    #[arg(long, alias = "anonymise")]
    anonymize: bool,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
}

impl Verb for SupportBundle {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let SupportBundle { file, anonymize, force } = self;
        let names_file = anonymize.then(|| file.with_added_extension("names.json"));
        for path in [&file].into_iter().chain(&names_file) {
            let present = path.symlink_metadata().ok();
            if path == Path::new("-") || present.as_ref().is_some_and(|present| !present.is_file())
            {
                return Err(Error::Usage(
                    "the bundle is written to a regular file: give a name such as support.tar.gz",
                ));
            }
            if present.is_some() && !force {
                return Err(Error::FileExists(path.clone()));
            }
        }
        let mut parts = collect(session, anonymize).await;
        let names =
            anonymize.then(|| aliases::replace(parts.iter_mut().map(|(_, part)| part).collect()));
        save(&file, &pack(&parts)?)?;
        if let Some(path) = &names_file {
            save(path, as_json(&names)?.as_bytes())?;
        }
        let written = Bundle {
            file: file.display().to_string(),
            parts: parts.iter().map(|(name, _)| *name).collect(),
            names_file: names_file.map(|path| path.display().to_string()),
        };
        output::write(session.output, &written)
    }
}

/// The files of a bundle, by their names without `.json`.
type Parts = Vec<(&'static str, Value)>;

async fn collect(session: &Session, anonymized: bool) -> Parts {
    let mut survey = Survey::read(session).await;
    survey.read_subnets(session).await;
    let session = &survey.session(session);
    let agents = survey.agents.as_deref();
    let mut parts = vec![
        ("doctor", json!(doctor::diagnose(&survey))),
        ("cluster", json!(survey.cluster())),
        ("replicas", survey.statuses().map(view::replica).collect()),
        ("agents", json!(agents.map(|all| all.iter().map(view::agent).collect::<Value>()))),
        ("leaks", json!(agents.map(Leak::all))),
        ("duplicates", json!(survey.duplicates.as_ref().map(Duplicates::users))),
    ];
    // If the pools could not be read, each further call would only wait for its time limit.
    let (mut nodes, mut reserved, mut held, mut logs) = (None, None, None, [None, None]);
    let mut pools = survey.pools.take();
    if let Some(pools) = &mut pools {
        if pools.iter().any(|pool| pool.subnets.is_some()) {
            let subnets = query::placement::subnets(session, Default::default()).await;
            pools.extend(survey.keep(subnets).into_iter().flatten().take(MOST));
        }
        if survey.labelled.is_some() {
            let labelled = survey.keep(query::placement::labels(session, None).await);
            parts.push((
                "labels",
                json!(labelled.map(|all| all.into_iter().map(labels).collect::<Value>())),
            ));
        }
        nodes = survey.keep(query::nodes(session).await);
        reserved = survey.keep(reservations(session).await);
        held =
            survey.keep(query::addresses(session, v1::ListAddressesRequest::default(), MOST).await);
        for (log, kinds) in logs.iter_mut().zip([vec![], vec![v1::EventKind::Operation.into()]]) {
            let page = query::newest_events(
                session,
                v1::EventFilter { kinds, ..Default::default() },
                0,
                MOST,
            )
            .await;
            *log = survey.keep(page).map(|page| Event::all(&page.events));
        }
    }
    let [changes, audit] = logs;
    parts.extend([
        ("pools", json!(pools.map(|all| all.into_iter().map(Pool::from).collect::<Vec<_>>()))),
        ("nodes", json!(nodes)),
        ("reservations", json!(reserved)),
        ("addresses", json!(held.map(|all| all.into_iter().map(view::address).collect::<Value>()))),
        ("changes", json!(changes)),
        ("audit", json!(audit)),
    ]);
    let missing: Vec<&str> =
        parts.extract_if(.., |(_, part)| part.is_null()).map(|(name, _)| name).collect();
    survey.failures.iter().for_each(|failure| print_note(&format!("note: {failure}")));
    if !missing.is_empty() {
        print_note(&format!("note: these parts could not be read: {}", missing.join(", ")));
    }
    let about = json!({
        "version": env!("CARGO_PKG_VERSION"), "at": time::rfc3339(survey.now_ms), "anonymized": anonymized,
        "stale": session.consistency != 0, "listsEndAt": MOST, "missing": missing, "errors": survey.failures,
    });
    parts.insert(0, ("about", about));
    parts
}

fn labels(one: v1::NodeLabels) -> Value {
    let node = one.node.as_ref().map(placement::node_name);
    json!({"node": node, "nodeLabels": placement::labels(one.labels)})
}

async fn reservations(session: &Session) -> Result<Vec<Reservation>> {
    let mut request = v1::ListReservationsRequest {
        consistency: session.consistency,
        page_size: pages::PAGE_SIZE,
        every_space: true,
        ..Default::default()
    };
    let mut all = Vec::new();
    loop {
        let page = session.client.list_reservations(request.clone(), session.budget()).await;
        let page = page.map_err(Error::call("reservations were not listed"))?;
        all.extend(page.reservations.into_iter().take(MOST - all.len()).map(Reservation::from));
        if all.len() == MOST || !pages::turn(&mut request.page_token, page.next_page_token)? {
            return Ok(all);
        }
    }
}

fn pack(parts: &Parts) -> Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, part) in parts {
        let text = as_json(part)? + "\n";
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(time::now_ms() / 1_000);
        archive.append_data(
            &mut header,
            format!("quorate-support/{name}.json"),
            text.as_bytes(),
        )?;
    }
    Ok(archive.into_inner()?.finish()?)
}

/// Writes a file that only its owner can read. It gets its name when it is complete.
fn save(path: &Path, bytes: &[u8]) -> Result<()> {
    let write = || -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(Path::new(".")))?;
        file.write_all(bytes)?;
        Ok(file.into_temp_path().persist(path)?)
    };
    write().map_err(|source| Error::File { path: path.to_owned(), source })
}
