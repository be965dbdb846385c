//! The connection of one run to the cluster: a client, and the stamp that orders the run's requests.

use std::path::Path;
use std::time::Duration;

use quorate_client::{CallError, Options, OptionsError};
use quorate_netconf::cni::env::Trace;
use quorate_proto::reason::{Effect, Reason};
use quorate_proto::v1;
use tonic::Code;

use crate::attachment::{Attachment, Stamp};
use crate::breaker::Breaker;
use crate::client::NodeClient;
use crate::clock::Instant;
use crate::kernel;
use crate::ledger::{self, End};
use crate::machine::Machine;
use crate::machine::epoch;
use crate::machine::seen::{self, Seen};
use crate::node::{self, NodeFile, Tls};
use crate::relay::Relay;
use crate::statedir::StateDir;

/// Raising a stale epoch once is enough, unless other runs raise it at the same time.
const MAX_RAISES: u32 = 3;

/// Why a session cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node file has invalid endpoints.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The node file has unusable certificates.
    #[error(transparent)]
    Tls(#[from] quorate_tls::Error),
    /// `/proc` is not mounted.
    #[error("cannot read the kernel's boot id: {0}")]
    BootId(#[from] std::io::Error),
}

impl Error {
    /// What to do about it.
    pub fn remedy(&self) -> &'static str {
        match self {
            Error::Options(_) => node::REWRITE,
            Error::Tls(_) => "renew this node's certificate",
            Error::BootId(_) => "mount /proc where the plugin runs",
        }
    }
}

/// Why a stamped call failed.
#[derive(Debug, thiserror::Error)]
pub enum StampedError {
    /// The node's epoch cannot be read or raised.
    #[error(transparent)]
    Epoch(#[from] epoch::Error),
    /// The cluster refused the call or did not answer.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// What to do if the node's epoch cannot be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpochPolicy {
    /// Fail: an ADD needs a node that can record it.
    Required,
    /// Continue: a DEL should be tried in any case.
    BestEffort,
}

/// Start, deadline and trace context that all calls of a run share.
#[derive(Clone, Debug)]
pub struct CallContext {
    /// CLOCK_BOOTTIME at the start of the run, in nanoseconds. Part of the run's stamp.
    pub boot_ns: u64,
    /// When every call of the run must have ended, the delivery of spooled calls included.
    pub deadline: Instant,
    /// W3C trace context, sent with each call.
    pub trace: Trace,
}

impl CallContext {
    /// A run that starts now and may take this long.
    pub fn begin(budget: Duration) -> CallContext {
        let deadline = Instant::now() + budget;
        CallContext { boot_ns: kernel::boot_ns(), deadline, trace: Trace::default() }
    }
}

/// See the module.
#[derive(Debug)]
pub struct Session {
    /// The node file.
    pub node: NodeFile,
    /// The plugin's state folder for the cluster of this session.
    pub dir: StateDir,
    /// Kernel boot id.
    pub boot_id: String,
    /// Whether the cluster was unreachable lately. Updated by the calls of this run.
    pub breaker: Breaker,
    /// See [`CallContext::deadline`].
    pub deadline: Instant,
    /// Whether calls have their full time. A call that was cut short proves little about the cluster, so its failure
    /// does not keep the breaker open.
    pub has_full_time: bool,
    /// Whether the cluster has accepted a stamp of this boot from this run.
    pub boot_is_known: bool,
    /// Whether this run has left a call in the spool.
    pub spooled: bool,
    /// Record outages and answers in the state folder for later runs. False for read-only commands.
    pub records_outages: bool,
    boot_ns: u64,
    epoch: Option<u64>,
    client: NodeClient,
    /// The content of the file `seen`, as far as this run knows.
    seen: Option<Seen>,
}

impl Session {
    /// Opens a session. The first call makes the connection.
    ///
    /// # Errors
    /// If endpoints or certificates of the node file cannot be used, or `/proc` is missing.
    pub fn open(node: NodeFile, context: CallContext) -> Result<Session, Error> {
        let Trace { parent: traceparent, state: tracestate, baggage } = context.trace.clone();
        let options = Options { traceparent, tracestate, baggage, ..client_options(&node)? };
        let relay = Relay::new(&node, &options);
        let client = NodeClient::with_relay(options, relay)?;
        Session::with_client(node, &context, client)
    }

    /// Opens a session that shares a client with others. The client must have the [`client_options`] of the node.
    ///
    /// # Errors
    /// If `/proc` is missing.
    pub fn with_client(
        node: NodeFile,
        context: &CallContext,
        client: NodeClient,
    ) -> Result<Session, Error> {
        let dir = node.state();
        let boot_id = kernel::boot_id()?;
        let breaker = Breaker::load(&dir, &boot_id);
        let seen = seen::read(&dir);
        Ok(Session {
            has_full_time: !breaker.is_open(),
            records_outages: true,
            boot_is_known: false,
            spooled: false,
            deadline: context.deadline,
            boot_ns: context.boot_ns,
            epoch: None,
            node,
            dir,
            boot_id,
            breaker,
            client: client.with_seen(seen.clone()),
            seen,
        })
    }

    /// The client, for calls that must leave no trace in the breaker or the log.
    pub fn client(&self) -> &NodeClient {
        &self.client
    }

    /// How many requests were started.
    pub fn attempts(&self) -> u32 {
        self.client.attempts()
    }

    /// The stamp of this run. Its epoch is read when it is first needed.
    ///
    /// # Errors
    /// If the epoch cannot be read or stored, and `policy` requires it.
    pub fn stamp(&mut self, policy: EpochPolicy) -> Result<Stamp, epoch::Error> {
        let epoch = match self.epoch {
            Some(epoch) => epoch,
            None => match (epoch::current(&self.dir, &self.boot_id, self.left()), policy) {
                (Ok(epoch), _) => epoch,
                (Err(error), EpochPolicy::BestEffort) => {
                    tracing::warn!(
                        %error,
                        "cannot store the node's epoch; continuing with epoch 1"
                    );
                    1
                }
                (Err(error), EpochPolicy::Required) => return Err(error),
            },
        };
        self.epoch = Some(epoch);
        Ok(Stamp { epoch, boot_ns: self.boot_ns })
    }

    /// Goes on with the lowest stamp that the abort of the present one has not fenced. A fresh reading of the clock could
    /// overtake a DEL that has begun since this run did.
    pub fn take_next_stamp(&mut self) {
        self.boot_ns = self.boot_ns.saturating_add(1);
    }

    /// Switches to a higher epoch that another run has started in this boot meanwhile. Returns whether there is one.
    pub fn follow_epoch(&mut self) -> bool {
        let Ok(Some((epoch, boot_id))) = epoch::recorded(&self.dir) else { return false };
        let is_newer = boot_id == self.boot_id && self.epoch.is_some_and(|own| own < epoch);
        if is_newer {
            self.epoch = Some(epoch);
        }
        is_newer
    }

    /// The time in this run's stamp: CLOCK_BOOTTIME in nanoseconds.
    pub fn boot_ns(&self) -> u64 {
        self.boot_ns
    }

    /// Makes a call with the stamp of this run.
    ///
    /// # Errors
    /// If the call fails, or the epoch cannot be kept.
    pub async fn stamped<T>(
        &mut self,
        policy: EpochPolicy,
        deadline: Instant,
        call: impl AsyncFn(&NodeClient, v1::Stamp, Duration) -> Result<T, CallError>,
    ) -> Result<T, StampedError> {
        let stamp = self.stamp(policy)?;
        match self.call_with(stamp, Some(policy), deadline, call).await {
            Ok(answer) => Ok(answer),
            Err((_stale, Some(error))) => Err(error.into()),
            Err((error, None)) => {
                self.record_failure(&error);
                Err(error.into())
            }
        }
    }

    /// Delivers a call that an earlier run left in the spool, with the stamp of that run. A failure does not count as
    /// an outage. `is_first` if this may be the first call of this boot that reaches the cluster.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn deliver_spooled<T>(
        &mut self,
        stamp: Stamp,
        is_first: bool,
        deadline: Instant,
        call: impl AsyncFn(&NodeClient, v1::Stamp, Duration) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        let policy = is_first.then_some(EpochPolicy::Required);
        self.call_with(stamp, policy, deadline, call).await.map_err(|(error, _epoch)| {
            tracing::info!(%error, "could not deliver a spooled call");
            error
        })
    }

    /// Makes a call with a stamp. If the cluster answers that the node's epoch is stale (its epoch file was lost),
    /// raises the epoch and repeats the call with the same time; without a `policy` that is an error like others.
    ///
    /// Fails with the last answer, and with the reason if the epoch could not be raised.
    async fn call_with<T>(
        &mut self,
        mut stamp: Stamp,
        policy: Option<EpochPolicy>,
        deadline: Instant,
        call: impl AsyncFn(&NodeClient, v1::Stamp, Duration) -> Result<T, CallError>,
    ) -> Result<T, (CallError, Option<epoch::Error>)> {
        let mut raises = 0;
        let mut is_unknown = false;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let mut error = match call(&self.client, stamp.to_wire(), left).await {
                Ok(answer) => {
                    self.record_answer();
                    self.boot_is_known |= policy.is_some();
                    return Ok(answer);
                }
                Err(error) => error,
            };
            // An earlier attempt may still take effect, whatever the last one says.
            is_unknown |= error.effect == Effect::Unknown;
            if is_unknown {
                error.effect = Effect::Unknown;
            }
            let highest = stale_epoch(&error).filter(|_| raises < MAX_RAISES);
            let (Some(policy), Some(highest)) = (policy, highest) else {
                return Err((error, None));
            };
            raises += 1;
            match self.raise(highest, policy) {
                Ok(epoch) => stamp.epoch = epoch,
                Err(why) => return Err((error, Some(why))),
            }
            self.epoch = Some(stamp.epoch);
        }
    }

    /// Removes the ledger records of an attachment that has ended. A failure is only logged: the agent's
    /// reconciliation removes the record later.
    pub fn forget(&self, end: &End<'_>) {
        if let Err(error) = ledger::forget(&self.dir, end, &self.boot_id) {
            tracing::warn!(
                %error,
                attachment = ?end.attachment,
                "could not remove a ledger record; the agent will remove it later"
            );
        }
    }

    /// This machine.
    pub fn machine(&self) -> Machine<'_> {
        Machine { id: &self.node.machine_id, boot_id: &self.boot_id }
    }

    /// Time until the deadline of the run.
    pub fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    fn raise(&self, highest: u64, policy: EpochPolicy) -> Result<u64, epoch::Error> {
        tracing::warn!(
            highest,
            "the node's epoch file was lost, or a machine of this node was retired; continuing with an epoch above the highest one that the cluster knows"
        );
        match (epoch::raise(&self.dir, &self.boot_id, highest, self.left()), policy) {
            (Err(error), EpochPolicy::BestEffort) => {
                tracing::warn!(%error, "cannot store the node's epoch");
                Ok(highest.saturating_add(1))
            }
            (other, _) => other,
        }
    }

    /// Makes a call without a stamp.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn call<T>(
        &mut self,
        deadline: Instant,
        call: impl AsyncFn(&NodeClient, Duration) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let answer = call(&self.client, left).await;
        match &answer {
            Ok(_) => self.record_answer(),
            Err(error) => self.record_failure(error),
        }
        answer
    }

    /// The allocation that the cluster has for an attachment.
    pub(crate) async fn held(
        &mut self,
        attachment: &Attachment,
        deadline: Instant,
    ) -> Result<Option<v1::Allocation>, CallError> {
        let request =
            v1::GetAttachmentRequest { caller: None, attachment: Some(attachment.to_wire()) };
        let answer = self
            .call(deadline, async |client, left| client.get_attachment(request.clone(), left).await)
            .await?;
        Ok(answer.allocation)
    }

    fn record_answer(&mut self) {
        self.breaker.succeeded();
        let seen = self.client.seen().clone();
        if let Some(newest) = seen.as_ref().filter(|_| self.records_outages && seen != self.seen) {
            if let Err(error) = seen::write(&self.dir, newest) {
                tracing::debug!(%error, "cannot record the cluster's newest answer");
            }
            self.seen = seen;
        }
    }

    /// Logs a failed call, and updates the breaker.
    pub(crate) fn record_failure(&mut self, error: &CallError) {
        tracing::warn!(%error, "request to the cluster failed");
        match reached(error) {
            Reached::NoMajority if self.records_outages => self.breaker.failed(self.has_full_time),
            Reached::Majority => self.breaker.succeeded(),
            Reached::NoMajority | Reached::Unclear => {}
        }
    }
}

/// The options with which a node calls its cluster.
///
/// # Errors
/// If the certificates of the node file cannot be used.
pub fn client_options(node: &NodeFile) -> Result<Options, Error> {
    let (dir, mut options) = (node.state(), Options::new(node.endpoints.clone()));
    options.hint_file = Some(dir.leader_hint()).filter(|path| can_be_a_file(path));
    // The node file pins the incarnation of the node's own cluster only.
    if !dir.is_of_another_cluster() {
        options.incarnation.clone_from(&node.incarnation);
    }
    options.tls = node.tls.as_ref().map(Tls::client).transpose()?;
    Ok(options)
}

/// The client would block for ever on a hint file that is a pipe.
fn can_be_a_file(path: &Path) -> bool {
    !path.exists() || path.is_file()
}

fn stale_epoch(error: &CallError) -> Option<u64> {
    if error.reason != Some(Reason::StaleEpoch) {
        return None;
    }
    error.metadata.get("epoch")?.parse().ok()
}

/// What a failed call shows about the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// A majority answered: it refused the call.
    Majority,
    /// No replica answered, or none that has a majority.
    NoMajority,
    /// Either is possible: the cluster may be busy.
    Unclear,
}

/// What this failure shows about the cluster.
pub fn reached(error: &CallError) -> Reached {
    let Some(reason) = error.reason else {
        return match error.code {
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => Reached::NoMajority,
            _ => Reached::Unclear,
        };
    };
    match reason {
        Reason::NoLeader
        | Reason::NoMajority
        | Reason::NotInitialized
        | Reason::ShuttingDown
        | Reason::DiskFull
        | Reason::StorageFailed
        | Reason::WrongReplica => Reached::NoMajority,
        Reason::Overloaded | Reason::DeadlineBeforeProposal => Reached::Unclear,
        // A replica checks these before it asks the others.
        Reason::InvalidArgument | Reason::PermissionDenied | Reason::WrongIncarnation => {
            Reached::Unclear
        }
        Reason::PoolExhausted
        | Reason::PoolNotFound
        | Reason::PoolExists
        | Reason::PoolInUse
        | Reason::RevisionMismatch
        | Reason::AddressTaken
        | Reason::AddressIsGateway
        | Reason::AddressOutsidePools
        | Reason::Fenced
        | Reason::Superseded
        | Reason::StaleEpoch
        | Reason::NodeRetired
        | Reason::Recovering
        | Reason::NodesSilent
        | Reason::VersionUnsupported
        | Reason::ReservationExists
        | Reason::LogTrimmed
        | Reason::ReservationNotFound
        | Reason::GatewayInUse
        | Reason::MemberNotFound
        | Reason::WouldLoseMajority
        | Reason::MembersChanging
        | Reason::AlreadyInitialized => Reached::Majority,
    }
}
