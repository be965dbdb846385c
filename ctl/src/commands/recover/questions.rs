//! What only the operator knows. Flags give the same answers.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::replicas::names;
use quorate_ctl_core::view::placement::node_name;
use quorate_ctl_core::{confirm, parse};
use quorate_proto::v1;
use quorate_text::words::escape;

use super::view::Losses;
use super::{Recover, RecoverError, say};

/// The silent nodes, by what the operator knows of them.
pub(super) struct Fates {
    pub(super) dead: Vec<v1::Node>,
    pub(super) unknown: Vec<v1::Node>,
}

/// `None` if the operator wants to wait.
pub(super) async fn about_silent(
    arguments: &Recover,
    silent: &[v1::Node],
) -> Result<Option<Fates>> {
    let (dead, open): (Vec<_>, Vec<_>) =
        silent.iter().cloned().partition(|it| arguments.is_dead(it));
    if arguments.skip_silent || open.is_empty() {
        return Ok(Some(Fates { dead, unknown: open }));
    }
    if !arguments.asks()? {
        return Err(RecoverError::Silent(names(&open)).into());
    }
    let mut fates = Fates { dead, unknown: Vec::new() };
    for node in open {
        let question = format!(
            "{} has not reported. What do you know?\n  \
             dead     its machine is gone for good, and no new one has its name. Its addresses will be freed\n  \
             unknown  it is off or cut off, and may return. Until then, pods get only a part of each pool, after a probe\n  \
             wait     it will report soon\n\
             Type dead, unknown or wait: ",
            escape(&node_name(&node))
        );
        loop {
            match confirm::question(&question).await?.to_lowercase().as_str() {
                "dead" => break fates.dead.push(node),
                "unknown" => break fates.unknown.push(node),
                "wait" => return Ok(None),
                _ => {}
            }
        }
    }
    Ok(Some(fates))
}

/// The last question, before new pods get addresses. Returns the nodes that the operator adds.
pub(super) async fn before_finishing(losses: &Losses, known: &[v1::Node]) -> Result<Vec<v1::Node>> {
    say("To do", "before you finish, in another terminal. New pods wait until you finish:");
    losses.to_do().iter().for_each(|task| say("", &format!("- {task}")));
    say("Check", &format!("that these are all nodes with pods: {}.", names(known)));
    say(
        "",
        "If one is missing, even one that is off, new pods will get the addresses of its pods.",
    );
    loop {
        let answer =
            confirm::question("Name the missing nodes, as CLUSTER/NODE, or type finish: ").await?;
        // An empty line is no answer: people press Enter while they wait.
        match answer.to_lowercase().as_str() {
            "finish" => return Ok(Vec::new()),
            other if other.trim_matches([' ', ',']).is_empty() => continue,
            _ => {}
        }
        let words = answer.split([' ', ',']).filter(|word| !word.is_empty());
        match words
            .map(|word| parse::node(word).map(|(cluster, name)| v1::Node { cluster, name }))
            .collect()
        {
            Ok(nodes) => return Ok(nodes),
            Err(problem) => say("", &problem.to_string()),
        }
    }
}
