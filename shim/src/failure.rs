//! Turns errors of the cluster and of the node into CNI errors.
//!
//! A message reads `REASON pool NAME: remedy (details)`. Pod events may be cut, so the first 120 characters hold the
//! reason, the pool and the remedy. An event also shows the error's field `details`, which must not repeat the message.
//!
//! Tenants read these events. So a message names no pod of another namespace, and commands for the admin go into `details`.

use std::fmt::Display;
use std::time::Duration;

use quorate_client::CallError;
use quorate_client::error::name;
use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::error::cut;
use quorate_proto::limits::MAX_REMEDY_CHARS;
use quorate_proto::reason::{CAUSE, Effect, IN_DOUBT, NO_POOL_FITS, Reason};
use quorate_text::words::excerpt;

use crate::breaker::ADD_BUDGET;

/// Why a repeated ADD fails after old volumes. For a claim, the agent looks for this text.
pub const LOST_DATA: &str =
    "the cluster has earlier addresses for this interface than the node, so it has lost data";
/// Most characters of the pool names in a message, to leave room for reason and remedy in the first 120.
const LABEL_CHARS: usize = 32;
/// Most characters of the holder of an address.
const HOLDER_CHARS: usize = 100;
/// How a command begins that a tenant cannot run.
const COMMAND: &str = "`quoratectl";

/// An ADD failed. `pools` are those that it requested. `breaker_open_for` is how long calls will still be cut short
/// if this one was (see [`crate::breaker`]).
pub fn of_add(error: &CallError, pools: &str, breaker_open_for: Option<Duration>) -> Failure {
    let cut_short = breaker_open_for.map(|left| {
        format!(
            "this attempt was cut short after {:.1} s because the cluster was unreachable a moment ago; attempts have \
             their full time again in {} s",
            ADD_BUDGET.as_secs_f32(),
            left.as_secs() + 1
        )
    });
    failure(error, &format!(" {}", subject(error, pools)), cut_short.as_deref())
}

/// Another verb failed.
pub fn of_call(error: &CallError) -> Failure {
    failure(error, "", None)
}

/// An ADD failed because of something on this node, not in the cluster.
pub fn of_node(reason: &'static str, pools: &str, remedy: &str, error: &dyn Display) -> Failure {
    let (remedy, for_admin) = divided(remedy, None);
    let msg = message(&format!("{reason} {}", pool(pools)), &remedy, &error.to_string());
    let failure = Failure::new(Code::TryAgain, msg).because(reason);
    if for_admin.is_empty() {
        failure
    } else {
        failure.with_details(for_admin.trim_end().to_owned())
    }
}

/// Another verb failed because of something on this node.
pub fn of_node_call(
    code: Code,
    reason: &'static str,
    remedy: &str,
    error: &dyn Display,
) -> Failure {
    Failure::new(code, message(reason, remedy, &error.to_string())).because(reason)
}

/// The remedy for the pod's owner, and the sentences for `details`. A remedy with a command begins with its cause, if it has one.
fn divided(remedy: &str, particulars: Option<&str>) -> (String, String) {
    let (own, command) = match remedy.split_once(": ") {
        _ if !remedy.contains(COMMAND) => (remedy.to_owned(), None),
        Some((cause, command)) => (format!("{cause}: tell your admin"), Some(command)),
        None => ("tell your admin".to_owned(), Some(remedy)),
    };
    let rest = String::from_iter(
        command.into_iter().chain(particulars).map(|it| format!("{}. ", it.trim_end_matches('.'))),
    );
    (own, if rest.contains(COMMAND) { format!("For the admin: {rest}") } else { rest })
}

fn message(start: &str, remedy: &str, details: &str) -> String {
    match (remedy, details) {
        ("", "") => start.to_owned(),
        ("", only) | (only, "") => format!("{start}: {only}"),
        (remedy, details) => format!("{start}: {remedy} ({details})"),
    }
}

/// The reason code of a failed call: the service's, or else the name of the gRPC code.
pub fn reason(error: &CallError) -> &'static str {
    error.reason.map_or_else(|| name(error.code), |it| it.name(error.metadata.get(CAUSE)))
}

fn is_unfit(error: &CallError) -> bool {
    reason(error) == NO_POOL_FITS
}

fn failure(error: &CallError, subject: &str, cut_short: Option<&str>) -> Failure {
    let (reason, details) = (reason(error), details(error));
    // The cluster knows why a pool is full, and sends the remedy.
    let known = error.metadata.get("remedy");
    let known = known.map(|remedy| remedy.chars().take(MAX_REMEDY_CHARS).collect::<String>());
    let remedy = known.as_deref().unwrap_or(remedy(error));
    let details = match cut_short {
        Some(cut_short) if details.is_empty() => cut_short.to_owned(),
        Some(cut_short) => format!("{cut_short}; {details}"),
        None => details,
    };
    let (remedy, rest) = divided(remedy, particulars(error, remedy).as_deref());
    let msg = message(&format!("{reason}{subject}"), &remedy, &details);
    Failure::new(code(error), msg).because(reason).with_details(rest + &origin(error))
}

/// The part of the service's message that the plugin's own message lacks.
fn particulars(error: &CallError, remedy: &str) -> Option<String> {
    let text = match error.reason? {
        // The message has the counts, then the remedy, then names and commands.
        Reason::PoolExhausted if !is_unfit(error) => {
            error.message.split_once(remedy)?.1.trim_start_matches(['.', ' '])
        }
        // These messages name the replica, or what it waits for.
        Reason::NoLeader | Reason::NoMajority | Reason::DiskFull | Reason::StorageFailed => {
            &error.message
        }
        Reason::AddressTaken | Reason::GatewayInUse if holder(error).is_none() => {
            &format!("`quoratectl address show {}` names the owner", error.metadata.get("address")?)
        }
        Reason::AddressIsGateway => {
            "if the pod is the router, run `quoratectl pool update --allocate-gateway` with its pool"
        }
        _ => "",
    };
    (!text.is_empty()).then(|| text.to_owned())
}

/// What has an address, unless that may be a pod. Their names have a slash, and the cluster may have put a command in their place.
fn holder(error: &CallError) -> Option<String> {
    let holder =
        error.metadata.get("holder").filter(|it| !it.contains('/') && !it.contains(COMMAND))?;
    // Its note may name anybody.
    Some(if holder.starts_with("reservation ") {
        "a reservation".to_owned()
    } else {
        excerpt(holder, HOLDER_CHARS)
    })
}

/// Which replica the error is from, and whether the call may have had an effect.
fn origin(error: &CallError) -> String {
    let attempts =
        if error.attempts > 1 { format!(", {} attempts", error.attempts) } else { String::new() };
    let effect = match error.effect {
        Effect::Refused => "",
        Effect::NotProposed => "; nothing was changed",
        Effect::Unknown => "; it may or may not have taken effect",
    };
    format!("(from {}{attempts}{effect})", error.endpoint)
}

fn subject(error: &CallError, pools: &str) -> String {
    let named = match error.reason {
        Some(Reason::PoolExhausted) => error.metadata.get("pools"),
        Some(Reason::PoolNotFound) => error.metadata.get("pool"),
        _ => None,
    };
    pool(named.map_or(pools, String::as_str))
}

fn pool(names: &str) -> String {
    match names.char_indices().nth(LABEL_CHARS) {
        Some((end, _)) => format!("pool {}…", &names[..end]),
        None => format!("pool {names}"),
    }
}

/// What to do. Each text is short enough for the first 120 characters.
fn remedy(error: &CallError) -> &'static str {
    let Some(reason) = error.reason else {
        return match error.code {
            _ if error.needs_tls() => "set \"tls\" instead of \"insecure\" in the node file",
            tonic::Code::PermissionDenied => "renew this node's certificate",
            tonic::Code::Unauthenticated if error.message.contains("expired") => {
                "a certificate has expired: run `quoratectl certs renew`"
            }
            tonic::Code::Unauthenticated => {
                "check the certificates of this node and of the servers"
            }
            _ => "check that the servers run and are reachable from this node",
        };
    };
    match reason {
        // Only the cluster knows what fills the pool: reservations, a dead node or too many pods. It says so itself.
        Reason::PoolExhausted => "",
        Reason::PoolNotFound => "correct the name, or create the pool",
        Reason::AddressTaken | Reason::AddressIsGateway => "request another address",
        Reason::AddressOutsidePools
            if error.metadata.get("ranges").is_some_and(String::is_empty) =>
        {
            "request at most one address for each range"
        }
        Reason::AddressOutsidePools => "request an address that is in the pool",
        Reason::InvalidArgument => "correct the configuration",
        Reason::Fenced => "already deleted; retry with a new ADD",
        Reason::Superseded => "nothing to do: a newer sandbox of this pod has the address",
        Reason::StaleEpoch => "if this persists, delete the file `epoch` in the state folder",
        Reason::NodeRetired => "this node was retired: run `quoratectl node accept`",
        Reason::Recovering => "the cluster has lost data: see `quoratectl recover`",
        Reason::VersionUnsupported => "the cluster is too old: run `quoratectl cluster upgrade`",
        Reason::WrongIncarnation => "the node's agent must first confirm the new cluster",
        Reason::NotInitialized => "if the disks are lost, run `quoratectl recover`",
        Reason::NoLeader | Reason::NoMajority => {
            "no majority of the replicas works: run `quoratectl doctor`"
        }
        Reason::Overloaded => "the servers are busy; the call is retried",
        Reason::DeadlineBeforeProposal => "the replicas are slow: run `quoratectl doctor`",
        Reason::ShuttingDown => "a replica is shutting down; the call is retried",
        Reason::DiskFull => "free disk space on the servers; the call is retried",
        Reason::StorageFailed => "a replica cannot write to its disk: see its log",
        Reason::WrongReplica => "an endpoint has the address of another replica: correct it",
        Reason::PermissionDenied => match error.metadata.get("certificate").map(String::as_str) {
            Some("revoked") => "this node's certificate is revoked: `quoratectl certs revoked`",
            Some("expired") => "this node's certificate has expired: read its agent's log",
            Some(_) => "the node's agent must get a new certificate: read its log",
            None => "use a certificate that was issued for this node",
        },
        Reason::GatewayInUse => "choose another gateway, or delete the pod with this address",
        Reason::PoolExists => "another pool has this name: correct one of them",
        Reason::PoolInUse => "drain it, or set enable_overlapping_ranges alike everywhere",
        Reason::RevisionMismatch
        | Reason::ReservationExists
        | Reason::LogTrimmed
        | Reason::ReservationNotFound
        | Reason::MemberNotFound
        | Reason::WouldLoseMajority
        | Reason::MembersChanging
        | Reason::AlreadyInitialized
        | Reason::NodesSilent => "unexpected answer: please report it with the details",
    }
}

/// The reason of an ADD whose address the node's own ledger has for another pod.
pub const ADDRESS_IN_USE: &str = "ADDRESS_IN_USE";

/// Values that belong to the reason, and the service's own message where it adds something.
fn details(error: &CallError) -> String {
    let of = |key: &str| error.metadata.get(key).map_or("?", String::as_str);
    let Some(reason) = error.reason else { return error.message.clone() };
    match reason {
        _ if [NO_POOL_FITS, IN_DOUBT].contains(&self::reason(error)) => error.message.clone(),
        Reason::PoolExhausted => {
            format!("{}/{} used, {} cooling", of("allocated"), of("capacity"), of("cooling"))
        }
        Reason::AddressTaken | Reason::GatewayInUse => {
            format!(
                "{} is held by {}",
                of("address"),
                holder(error).as_deref().unwrap_or("another owner")
            )
        }
        Reason::AddressIsGateway => format!("{} is a gateway or next hop", of("address")),
        Reason::AddressOutsidePools => match error.metadata.get("ranges") {
            Some(ranges) if !ranges.is_empty() => format!("{} is not in {ranges}", of("address")),
            Some(_none) => format!("{} is one too many", of("address")),
            None => format!("{} is not", of("address")),
        },
        Reason::InvalidArgument => format!("{} {:?}: {}", of("field"), of("value"), error.message),
        Reason::Superseded => cut(of("container_id")),
        Reason::PoolNotFound => format!(
            "it is not in space {}. If it has a Pool object, `kubectl describe pool` says why that is not ready",
            cut(of("space"))
        ),
        Reason::NodeRetired => {
            format!(
                "{}, machine id {:?}; only if no other machine has its name",
                of("node"),
                of("machine_id")
            )
        }
        Reason::WrongIncarnation => format!(
            "the cluster was recovered or initialized again, as {}; check that the agent runs",
            cut(of("expected"))
        ),
        // The rest of the message is the remedy.
        Reason::VersionUnsupported => {
            error.message.split(". ").next().unwrap_or_default().to_owned()
        }
        Reason::Fenced
        | Reason::Recovering
        | Reason::NoLeader
        | Reason::NoMajority
        | Reason::Overloaded
        | Reason::DeadlineBeforeProposal
        | Reason::ShuttingDown
        | Reason::DiskFull
        | Reason::StorageFailed => String::new(),
        Reason::NotInitialized => "the replicas are empty".to_owned(),
        Reason::PoolInUse => format!("{} in use in space {}", of("allocated"), cut(of("space"))),
        Reason::PoolExists
        | Reason::RevisionMismatch
        | Reason::StaleEpoch
        | Reason::ReservationExists
        | Reason::LogTrimmed
        | Reason::ReservationNotFound
        | Reason::MemberNotFound
        | Reason::WouldLoseMajority
        | Reason::MembersChanging
        | Reason::AlreadyInitialized
        | Reason::NodesSilent
        | Reason::WrongReplica
        | Reason::PermissionDenied => error.message.clone(),
    }
}

fn code(error: &CallError) -> Code {
    let Some(reason) = error.reason else {
        return match error.code {
            tonic::Code::InvalidArgument | tonic::Code::OutOfRange => Code::InvalidConfig,
            // The cluster has not refused the call, so it may succeed later.
            _ => Code::TryAgain,
        };
    };
    match reason {
        // The labels of a new node may still come.
        _ if is_unfit(error) => Code::TryAgain,
        // The agent gets a new certificate as soon as it may.
        Reason::PermissionDenied if error.metadata.contains_key("certificate") => Code::TryAgain,
        Reason::InvalidArgument
        | Reason::PermissionDenied
        | Reason::PoolNotFound
        | Reason::PoolExists
        // The plugin never deletes a pool. This means that the range is in use with another
        // enable_overlapping_ranges.
        | Reason::PoolInUse
        | Reason::AddressIsGateway
        | Reason::GatewayInUse => Code::InvalidConfig,
        Reason::PoolExhausted => Code::PoolExhausted,
        Reason::AddressTaken => Code::AddressTaken,
        Reason::AddressOutsidePools => Code::AddressOutsidePools,
        Reason::Fenced
        | Reason::Superseded
        | Reason::StaleEpoch
        | Reason::NodeRetired
        | Reason::Recovering
        | Reason::VersionUnsupported
        | Reason::WrongIncarnation
        | Reason::NotInitialized
        | Reason::NoLeader
        | Reason::Overloaded
        | Reason::DeadlineBeforeProposal
        | Reason::ShuttingDown
        | Reason::NoMajority
        | Reason::WrongReplica
        | Reason::DiskFull
        | Reason::StorageFailed => Code::TryAgain,
        // No call of the plugin gets these answers.
        Reason::RevisionMismatch
        | Reason::ReservationExists
        | Reason::LogTrimmed
        | Reason::ReservationNotFound
        | Reason::MemberNotFound
        | Reason::WouldLoseMajority
        | Reason::MembersChanging
        | Reason::AlreadyInitialized
        | Reason::NodesSilent => Code::Internal,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::{CallError, Code, Effect, Reason, of_add, of_call, of_node, remedy};

    /// Characters that surely reach a pod event.
    const SHOWN: usize = 120;

    /// An error in which every text is as long as possible.
    fn longest(reason: Option<Reason>, code: tonic::Code) -> CallError {
        let long = "x".repeat(400);
        let keys = ["pools", "pool", "allocated", "capacity", "cooling", "address", "holder"];
        let metadata = keys.into_iter().chain(["field", "value", "container_id", "epoch"]);
        CallError {
            code,
            reason,
            message: long.clone(),
            metadata: metadata.map(|key| (key.to_owned(), long.clone())).collect(),
            attempts: 1,
            effect: Effect::Refused,
            endpoint: long.clone(),
        }
    }

    fn shown(msg: &str) -> String {
        msg.chars().take(SHOWN).collect()
    }

    #[test]
    fn the_first_120_characters_have_reason_pool_and_remedy() {
        let of_reasons = Reason::ALL.iter().map(|reason| longest(Some(*reason), tonic::Code::Ok));
        let codes = (0..17).map(|number| longest(None, tonic::Code::from(number)));
        for error in of_reasons.chain(codes) {
            let reason = super::reason(&error);
            let failure = of_add(&error, &"y".repeat(400), Some(Duration::from_secs(9)));
            let shown_of_add = shown(&failure.msg);
            let pool =
                shown_of_add.contains(&"x".repeat(32)) || shown_of_add.contains(&"y".repeat(32));
            assert!(pool, "{failure:?}");
            assert!(shown_of_add.starts_with(&format!("{reason} pool ")), "{failure:?}");
            let (own, for_admin) = super::divided(remedy(&error), None);
            assert!(shown_of_add.contains(&own), "{reason}: {shown_of_add}");
            assert!(shown(&of_call(&error).msg).contains(&own), "{reason}");
            assert!(!failure.msg.contains("quoratectl"), "{failure:?}");
            assert!(failure.details.starts_with(for_admin.trim_end()), "{failure:?}");
            assert_eq!(failure.reason, reason);
        }
    }

    #[test]
    fn an_event_has_the_message_of_the_service_at_most_once() {
        let of_reasons = Reason::ALL.iter().map(|reason| longest(Some(*reason), tonic::Code::Ok));
        for mut error in of_reasons.chain([longest(None, tonic::Code::Unauthenticated)]) {
            error.message = "its certificate expired".to_owned();
            let failure = of_add(&error, "p", None);
            let event = format!("{}; {}", failure.msg, failure.details);
            assert!(event.matches(&error.message).count() <= 1, "{event}");
            assert_eq!(event.matches(failure.reason).count(), 1, "{event}");
        }
    }

    #[test]
    fn the_event_of_a_full_pool_says_each_thing_once() {
        let mut error = longest(Some(Reason::PoolExhausted), tonic::Code::ResourceExhausted);
        let facts = [
            ("pools", "p"),
            ("allocated", "61"),
            ("capacity", "61"),
            ("cooling", "0"),
            ("remedy", "widen it"),
        ];
        error.metadata = facts.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        error.endpoint = "q0".to_owned();
        for (advice, details) in
            [("widen it. Run this", "Run this. (from q0)"), ("widen it", "(from q0)")]
        {
            error.message = format!("no free address in p: 61 of 61 in use; {advice}");
            let failure = of_add(&error, "p", None);
            assert_eq!(failure.msg, "POOL_EXHAUSTED pool p: widen it (61/61 used, 0 cooling)");
            assert_eq!(failure.details, details);
        }
    }

    #[test]
    fn an_attempt_that_was_cut_short_says_why_and_until_when() {
        let mut error = longest(None, tonic::Code::DeadlineExceeded);
        error.message = "no answer within 0.8s".to_owned();
        assert_eq!(
            of_add(&error, "blue", Some(Duration::from_millis(6_400))).msg,
            "DEADLINE_EXCEEDED pool blue: check that the servers run and are reachable from this node (this attempt was \
             cut short after 0.8 s because the cluster was unreachable a moment ago; attempts have their full time \
             again in 7 s; no answer within 0.8s)"
        );
        (error.reason, error.message) = (Some(Reason::NoLeader), String::new());
        error.metadata.clear();
        let message = of_add(&error, "blue", Some(Duration::from_millis(6_400))).msg;
        assert!(message.ends_with("again in 7 s)"), "{message}");
    }

    #[test]
    fn a_message_without_details_is_complete() {
        let mut error = longest(Some(Reason::PoolExhausted), tonic::Code::ResourceExhausted);
        error.metadata = BTreeMap::from([
            ("pools".to_owned(), "10.0.0.0/24".to_owned()),
            ("allocated".to_owned(), "253".to_owned()),
            ("capacity".to_owned(), "253".to_owned()),
        ]);
        assert_eq!(
            of_add(&error, "other", None).msg,
            "POOL_EXHAUSTED pool 10.0.0.0/24: 253/253 used, ? cooling"
        );
        error.reason = Some(Reason::PoolInUse);
        error.metadata.insert("space".to_owned(), "own::10.0.0.0/24".to_owned());
        let failure = of_add(&error, "10.0.0.0/24", None);
        assert_eq!(
            failure.msg,
            "POOL_IN_USE pool 10.0.0.0/24: drain it, or set enable_overlapping_ranges alike \
             everywhere (253 in use in space own::10.0.0.0/24)"
        );
        assert_eq!(failure.code, Code::InvalidConfig);
        let failure = of_node("LEDGER", "p", "make it writable", &"why");
        assert_eq!(failure.msg, "LEDGER pool p: make it writable (why)");
    }
}
