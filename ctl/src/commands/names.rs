//! The hidden verb that the completion scripts call: names from the cluster.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory as _, Parser as _};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::Cli;
use crate::verb::Verb;

/// How long the shell may wait for names, unless the line has `--timeout`.
const PATIENCE: Duration = Duration::from_secs(2);
/// Stands for the word at the cursor. It is valid as a pool, a node and a space.
const CURSOR: &str = "?/?";

/// Print the pools, nodes or spaces that complete a command line
#[derive(Debug, Args)]
#[command(hide = true, after_help = "Example:\n  quoratectl names -- \"$COMP_LINE\"")]
pub(crate) struct Names {
    /// The command line up to the cursor
    line: String,
}

impl Verb for Names {
    const CAN_BE_STALE: bool = true;

    async fn run(self, _options: &Options) -> Result<()> {
        let (before, word) = self.line.rsplit_once(' ').unwrap_or_default();
        let (flag, typed) = word.split_at(word.find('=').map_or(0, |at| at + 1));
        let words = before.split_whitespace().map(unquote).chain([format!("{flag}{CURSOR}")]);
        let Some(question) = Question::of(words).filter(|_| !typed.starts_with('-')) else {
            return Ok(());
        };
        let patience = question.options.timeout.unwrap_or(PATIENCE);
        let Ok(names) = tokio::time::timeout(patience, Box::pin(question.ask())).await else {
            return Ok(());
        };
        let fitting = names?.into_iter().filter(|name| name.starts_with(typed) && is_plain(name));
        let lines: Vec<String> = fitting.map(|name| format!("{flag}{name}\n")).collect();
        Ok(std::io::stdout().write_all(lines.concat().as_bytes())?)
    }
}

/// A word without its quotes, and with the home folder for `~`.
fn unquote(word: &str) -> String {
    match (word.strip_prefix("~/"), std::env::var("HOME")) {
        (Some(rest), Ok(home)) => format!("{home}/{rest}"),
        _ => word.replace(['\'', '"'], ""),
    }
}

/// Whether a name means nothing to a shell. Other people choose names, and bash inserts them without quotes.
fn is_plain(name: &str) -> bool {
    !name.starts_with('-') && name.chars().all(|c| c.is_alphanumeric() || "._-:/@+".contains(c))
}

/// What an unfinished command line asks for.
struct Question {
    /// Its common options, which say how to reach the cluster.
    options: Options,
    subject: Subject,
}

enum Subject {
    /// Of one space, or of all if it is empty.
    Pools {
        space: String,
    },
    Spaces,
    /// `bare` if the cluster's name may be left out.
    Nodes {
        bare: bool,
    },
}

impl Question {
    fn of(words: impl Iterator<Item = String>) -> Option<Question> {
        let matches = Cli::command().ignore_errors(true).try_get_matches_from(words).ok()?;
        let (noun, inner) = matches.subcommand()?;
        let (verb, inner) = inner.subcommand().unwrap_or(("", inner));
        let id = inner.ids().find(|id| given(inner, id.as_str()).as_deref() == Some(CURSOR))?;
        let subject = match (noun, verb, id.as_str()) {
            ("pool", "create", "name") | ("certs", ..) => return None,
            ("pool", _, "name") | (_, _, "pool") => {
                Subject::Pools { space: given(inner, "space").unwrap_or_default() }
            }
            (_, _, "space") => Subject::Spaces,
            (_, _, "node") => Subject::Nodes { bare: !matches!(noun, "node" | "recovery") },
            _ => return None,
        };
        let mut line = vec!["quoratectl".to_owned(), "version".to_owned()];
        for option in Cli::command().get_arguments() {
            if let Some((long, value)) =
                option.get_long().zip(given(&matches, option.get_id().as_str()))
            {
                let has_value = option.get_action().takes_values();
                line.push(if has_value {
                    format!("--{long}={value}")
                } else {
                    format!("--{long}")
                });
            }
        }
        let mut options = Cli::try_parse_from(line).ok()?.options;
        options.stale = true;
        Some(Question { options, subject })
    }

    async fn ask(&self) -> Result<BTreeSet<String>> {
        let session = &connect(&self.options).await?;
        let pools = |space| spaces::pools(session, space, session.budget());
        Ok(match &self.subject {
            Subject::Pools { space } => pools(space.as_str())
                .await?
                .into_iter()
                .filter_map(|pool| Some(pool.spec?.name))
                .collect(),
            Subject::Spaces => spaces::names(&pools("").await?),
            Subject::Nodes { bare } => {
                let nodes =
                    query::node_infos(session).await?.into_iter().filter_map(|info| info.node);
                let spellings = |v1::Node { cluster, name }| {
                    [Some(format!("{cluster}/{name}")), bare.then_some(name)]
                };
                nodes.flat_map(spellings).flatten().collect()
            }
        })
    }
}

/// The values that the line itself gives to an argument, separated by commas.
fn given(matches: &ArgMatches, id: &str) -> Option<String> {
    let values: Vec<_> =
        matches.try_get_raw(id).ok()??.map(|value| value.to_string_lossy()).collect();
    (matches.value_source(id)? == ValueSource::CommandLine).then(|| values.join(","))
}
