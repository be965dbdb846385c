//! `history`, `audit` and `watch`.

use quorate_proto::v1::{self, EventKind};
use quorate_scripted::{Call, Server, answer};
use tonic::Status;

use crate::fake::{Ended, quoratectl_at, snapshot};
use crate::{attachment, pod, revision};

fn event(kind: EventKind, index: u64, ordinal: u32) -> v1::Event {
    v1::Event {
        revision: revision(index),
        ordinal,
        kind: kind.into(),
        space: "default".into(),
        address: format!("10.20.{index}.{ordinal}"),
        attachment: Some(attachment("worker-3", "cafe")),
        pod: Some(pod("checkout-7d9c5b6f4d-x7k2p")),
        wall_ms: 1_772_323_200_000 + index * 1_000,
        pools: vec!["prod".into()],
        ..Default::default()
    }
}

/// One event of each shape, the newest first.
fn events() -> Vec<v1::Event> {
    let actor = Some(v1::Actor { name: "admin/ops".into(), address: "192.0.2.7".into() });
    let operation = Some(v1::Operation {
        method: "DeletePool".into(),
        arguments: "default/prod\u{1b}[2J".into(),
        reason: "POOL_IN_USE".into(),
        message: "3 addresses are in use".into(),
    });
    let refused = Some(v1::RefusedAdd { reason: "POOL_EXHAUSTED".into(), ..Default::default() });
    let other = |kind, index| v1::Event { address: String::new(), ..event(kind, index, 0) };
    vec![
        v1::Event {
            actor: actor.clone(),
            operation,
            attachment: None,
            pod: None,
            ..other(EventKind::Operation, 9)
        },
        v1::Event { actor, ..event(EventKind::Released, 8, 0) },
        v1::Event { refused, ..other(EventKind::Refused, 7) },
        event(EventKind::Allocated, 6, 0),
    ]
}

fn log() -> Server {
    Server::start(|call| async move {
        let Call::ListEvents(request) = call else { panic!("{call:?}") };
        let kinds = request.filter.unwrap().kinds;
        let mut all = events();
        all.retain(|event| kinds.is_empty() || kinds.contains(&event.kind));
        let first = request.page_token.parse().unwrap_or(0);
        let end = all.len().min(first + request.page_size as usize);
        answer(v1::ListEventsResponse {
            events: all[first..end].to_vec(),
            next_page_token: if end < all.len() { end.to_string() } else { String::new() },
            start: Some(v1::LogStart {
                revision: revision(6),
                wall_ms: 1_772_323_206_000,
                trimmed: true,
            }),
            ..Default::default()
        })
    })
}

async fn run(server: &Server, command: &str) -> Ended {
    quoratectl_at(&server.address().to_string(), command).await
}

#[tokio::test]
async fn history_and_audit_in_each_format() {
    let server = log();
    for verb in ["history", "audit"] {
        for format in ["table", "json", "csv"] {
            let ended = run(&server, &format!("{verb} -o {format}")).await;
            snapshot(&format!("{verb}.{format}"), &ended.stdout);
        }
    }
}

#[tokio::test]
async fn history_goes_on_where_it_stopped_and_says_where_the_log_begins() {
    let server = log();
    let first = run(&server, "history -o name --limit 3").await;
    assert_eq!(first.stdout, "9.0\n8.0\n7.0\n");
    assert!(first.stderr.contains("--continue 3"), "{first:?}");
    let rest = run(&server, "history -o name --continue 3").await;
    assert_eq!(rest.stdout, "6.0\n");
    assert!(rest.stderr.contains("the log begins at 2026-03-01 00:00:06"), "{rest:?}");
}

#[tokio::test]
async fn watch_shows_each_change_once_although_the_stream_breaks_within_a_revision() {
    let server = Server::start(|call| async move {
        let Call::Watch(request) = call else { panic!("{call:?}") };
        let part = |complete, places: &[(u64, u32)]| {
            let header = v1::Header {
                revision: revision(complete),
                incarnation: "i1".into(),
                ..Default::default()
            };
            let events =
                places.iter().map(|&(index, ordinal)| event(EventKind::Retired, index, ordinal));
            Ok::<_, Status>(v1::WatchResponse { header: Some(header), events: events.collect() })
        };
        match (request.after.unwrap().index, request.incarnation.as_str()) {
            (4, "") => answer(vec![part(5, &[(5, 0), (6, 0)])]),
            (5, "i1") => answer(vec![part(5, &[(6, 0), (6, 1)]), part(7, &[(6, 2), (7, 0)])]),
            other => panic!("{other:?}"),
        }
    });
    let ended = run(&server, "watch --after 4.0 --limit 2 -o json").await;
    let address =
        |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["address"].clone();
    let shown: Vec<_> = ended.stdout.lines().map(address).collect();
    assert_eq!(shown, ["10.20.5.0", "10.20.6.0", "10.20.6.1", "10.20.6.2"], "{ended:?}");
}

#[tokio::test]
async fn options_that_a_command_cannot_honour_are_refused_before_any_call() {
    let server = log();
    for command in
        ["pool delete prod -o csv", "pool delete prod --stale", "history --since 1h --until 2h"]
    {
        assert_eq!(run(&server, command).await.code, 2, "{command}");
    }
    assert!(server.arrived().is_empty());
}
