use std::cell::Cell;
use std::future::pending;

use quorate_client::Reason;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixListener;
use tonic::Code;

use super::*;

const BUDGET: Duration = Duration::from_secs(10);
const OURS: u128 = 7;

/// How far an agent gets with a call.
#[derive(Clone, Copy, Debug)]
enum Agent {
    Missing,
    Frozen,
    OfAnotherRelease,
    DiesInCall,
    HangsInCall,
    Succeeds,
    /// After the plugin has turned to the replicas.
    SucceedsLate,
    Fails(Option<Reason>, Effect),
}

fn error(reason: Option<Reason>, effect: Effect) -> CallError {
    let (message, metadata) = ("why".to_owned(), [("key".to_owned(), "value".to_owned())].into());
    let (code, endpoint) = (Code::Aborted, "quorate-1".to_owned());
    CallError { code, reason, message, metadata, attempts: 1, effect, endpoint }
}

async fn serve(listener: UnixListener, agent: Agent, turned: tokio::sync::oneshot::Receiver<()>) {
    let mut socket = listener.accept().await.unwrap().0;
    match agent {
        Agent::Frozen => {}
        Agent::OfAnotherRelease => socket.write_u128(OURS + 1).await.unwrap(),
        _ => socket.write_u128(OURS).await.unwrap(),
    }
    let Ok(call) = wire::receive::<Call>(&mut socket).await else { return };
    assert!(Duration::from_micros(call.budget_us) <= BUDGET && call.incarnation == "pinned");
    let success = v1::AllocateResponse { fresh: true, ..Default::default() };
    let result = match agent {
        Agent::Missing | Agent::Frozen | Agent::OfAnotherRelease => panic!("{agent:?} got a call"),
        Agent::DiesInCall => return,
        Agent::HangsInCall => pending().await,
        Agent::Succeeds => Ok(success),
        Agent::SucceedsLate => Ok(turned.await.map(|()| success).unwrap()),
        Agent::Fails(reason, effect) => Err(error(reason, effect)),
    };
    wire::send(&mut socket, &Answer::of(result)).await.unwrap();
}

/// Calls with replicas that refuse, or hang if the agent is only late. Also returns whether they were asked.
async fn call(agent: Agent, space: &str) -> (Result<v1::AllocateResponse, CallError>, bool) {
    let folder = tempfile::tempdir().unwrap();
    let (path, (turn, turned)) = (folder.path().join(SOCKET), tokio::sync::oneshot::channel());
    let listener = (!matches!(agent, Agent::Missing)).then(|| UnixListener::bind(&path).unwrap());
    let serving = listener.map(|it| tokio::spawn(serve(it, agent, turned)));
    let common = Call { incarnation: "pinned".into(), ..Call::default() };
    // So that a busy machine does not make the agent look frozen.
    let patience = if matches!(agent, Agent::Frozen) { GREETING } else { BUDGET };
    let relay = Relay { path, greeting: OURS, patience, common, attempts: AtomicU32::new(0) };
    let (request, was_asked) =
        (v1::AllocateRequest { space: space.into(), ..Default::default() }, Cell::new(false));
    let direct = async |_, left| {
        assert!(left <= BUDGET);
        was_asked.set(true);
        if matches!(agent, Agent::SucceedsLate) {
            turn.send(()).unwrap();
            pending::<()>().await;
        }
        Err(error(Some(Reason::Fenced), Effect::Refused))
    };
    let result = relay.call(request, BUDGET, direct).await;
    if let Some(serving) = serving.filter(|_| !matches!(agent, Agent::HangsInCall)) {
        serving.await.unwrap();
    }
    (result, was_asked.get())
}

#[tokio::test]
async fn what_the_cluster_decides_reaches_the_plugin_whole() {
    assert!(matches!(call(Agent::Succeeds, "").await, (Ok(response), false) if response.fresh));
    assert!(matches!(call(Agent::SucceedsLate, "").await, (Ok(response), true) if response.fresh));
    let full = (Some(Reason::PoolExhausted), Effect::Refused);
    assert_eq!(call(Agent::Fails(full.0, full.1), "").await, (Err(error(full.0, full.1)), false));
}

#[tokio::test]
async fn otherwise_the_replicas_decide_and_only_a_call_that_may_have_left_the_agent_makes_that_unsure()
 {
    for (agent, effect) in [
        (Agent::Missing, Effect::Refused),
        (Agent::Frozen, Effect::Refused),
        (Agent::OfAnotherRelease, Effect::Refused),
        (Agent::Fails(Some(Reason::NoLeader), Effect::NotProposed), Effect::Refused),
        (Agent::Fails(Some(Reason::PermissionDenied), Effect::Refused), Effect::Refused),
        (Agent::Fails(None, Effect::Refused), Effect::Refused),
        (Agent::Fails(Some(Reason::NoMajority), Effect::Unknown), Effect::Unknown),
        (Agent::DiesInCall, Effect::Unknown),
        (Agent::HangsInCall, Effect::Unknown),
    ] {
        let error = call(agent, "").await.0.unwrap_err();
        assert_eq!((error.reason, error.effect), (Some(Reason::Fenced), effect), "{agent:?}");
    }
}

#[tokio::test]
async fn a_call_that_is_too_long_for_the_agent_goes_to_the_replicas() {
    let (result, was_asked) = call(Agent::Succeeds, &"x".repeat(wire::MAX_BYTES)).await;
    assert!(was_asked && result.is_err_and(|error| error.effect == Effect::Refused));
}

#[tokio::test]
async fn a_call_with_little_time_does_not_wait_for_the_agent() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(SOCKET);
    let listener = std::os::unix::net::UnixListener::bind(&path).unwrap();
    listener.set_nonblocking(true).unwrap();
    let (common, attempts) = Default::default();
    let relay = Relay { path, greeting: OURS, patience: GREETING, common, attempts };
    let direct = async |_, left| {
        assert_eq!(left, crate::breaker::ADD_BUDGET);
        Ok(v1::AllocateResponse::default())
    };
    relay.call(v1::AllocateRequest::default(), crate::breaker::ADD_BUDGET, direct).await.unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
}
