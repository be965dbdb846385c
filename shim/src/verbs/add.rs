//! ADD: gets addresses that a majority has committed, records them on the node, then prints them.
//!
//! In the order of an ADD:
//! - [`request`]: asks the cluster.
//! - [`checks`], [`doubt`], [`wire`]: whether the addresses are really free, by the ledger, the cluster and a probe.
//! - [`record`]: what is printed, and its record in the ledger. [`main_plugin`] refuses routes that would be set up wrongly.
//! - [`undo`]: gives the addresses back if any of that fails.

mod checks;
mod doubt;
mod main_plugin;
mod record;
mod request;
mod undo;
mod wire;

use std::io;
use std::time::Duration;

use quorate_bugs::planted;
use quorate_client::CallError;
use quorate_netconf::cni::args::Args;
use quorate_netconf::cni::{Code, Failure, Version};
use quorate_netconf::config::Addressing;
use quorate_netconf::config::remark::Level;
use quorate_netconf::config::settings::ADD_BUDGET;
use quorate_proto::reason::ADDRESS_ANSWERS;
use quorate_proto::{resource_claim, v1};
use serde_json::Value;

use self::main_plugin::MainPlugin;
use self::record::Printed;
use self::wire::{Known, Others};
use super::Invocation;
use super::add_result::result_of;
use super::call_summary::CallSummary;
use crate::attachment::Attachment;
use crate::clock::Instant;
use crate::deliver::{self, Bounds};
use crate::durable::Begun;
use crate::ledger::{self, Record};
use crate::machine::{self, Changed, rewind};
use crate::session::{Session, StampedError};
use crate::{breaker, clusters, failure, imported, kernel, log};

/// How many spooled calls an ADD delivers: few enough not to delay a pod's start.
const DELIVERY: Bounds = Bounds { entries: 4, time: Duration::from_millis(200) };
/// Most epochs that one ADD begins. More than one is needed if another run raises the epoch at the same time.
const MAX_EPOCHS: u32 = 2;

pub(super) async fn run(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<Value, Failure> {
    // An ADD that went on beside the next agent could overwrite the record of a later pod.
    if invocation.env.is_from_agent() && !kernel::end_with_parent() {
        return Err(Failure::new(Code::TryAgain, "TRY_AGAIN: the agent has ended"));
    }
    let args = Args { ifname: invocation.env.ifname.clone(), ..Args::parse(&invocation.env.args)? };
    let addressing = Addressing::parse_for_add(&mut invocation.network, &args)?;
    if invocation.network.remarks.iter().any(|remark| remark.level == Level::Warning) {
        // The pod starts all the same, so only the agent's metrics show this.
        summary.degraded_reason = "CONFIG_WARNING";
    }
    log::warnings(&mut invocation.network);
    let version = invocation.network.version;
    let netns = kernel::netns(&invocation.env.netns);
    if kernel::is_own(&netns) && !invocation.env.netns_override {
        let msg = "CNI_NETNS is the plugin's own network namespace: pass that of the container";
        return Err(Failure::new(Code::Netns, msg).with_details(netns.path));
    }
    let set_by_driver = resource_claim::name(&netns).map(|_| args.ip.clone());
    let main_plugin = MainPlugin::of(&invocation.network);
    if addressing.slots.is_empty() {
        let result = result_of(&addressing, &[], false)?;
        main_plugin.check(&result.routes)?;
        return Ok(result.to_json(version)?);
    }
    let pools = addressing.label();
    let node = invocation
        .node()
        .map_err(|error| failure::of_node("NODE_FILE", &pools, error.problem.remedy(), &error))?;
    machine::check(&node, &invocation.node_file())
        .map_err(|changed| failure::of_node(Changed::REASON, &pools, Changed::REMEDY, &changed))?;
    let configured = invocation.network.add_timeout.or(node.add_timeout());
    let budget = configured.unwrap_or(ADD_BUDGET);
    let mut session = Session::open(node, invocation.context(budget))
        .map_err(|error| failure::of_node("NODE_FILE", &pools, error.remedy(), &error))?;
    let is_cut_short = session.breaker.is_open() && budget > breaker::ADD_BUDGET;
    let budget = if is_cut_short { breaker::ADD_BUDGET } else { budget };
    let call = Call {
        attachment: machine::name::owner_of(
            &session.dir,
            invocation.attachment(),
            session.node.identity(),
            &session.node.machine_id,
        ),
        deadline: invocation.deadline(budget),
        is_cut_short,
        version,
        main_plugin,
        netns: netns.path.clone(),
        addressing,
        pools,
        set_by_driver,
    };
    if let Some(living) = ledger::other_netns(&session.dir, &call.attachment, &netns) {
        let (container, given, living) = (&invocation.env.container_id, &netns.path, &living.path);
        let text = format!(
            "container {container} already has addresses in network namespace {living}, which still exists; this ADD \
             is for {given}"
        );
        let remedy = "send its DEL first, or use another CNI_CONTAINERID";
        return Err(failure::of_node("CONTAINER_IN_USE", &call.pools, remedy, &text));
    }
    clusters::record_servers(&session.dir, &invocation.network.servers);
    let outcome = call.run(&mut session, args, netns, summary).await;
    summary.add_session(&session);
    outcome
}

/// What one ADD needs to call the cluster.
struct Call {
    attachment: Attachment,
    deadline: Instant,
    /// Whether the breaker reduced the time limit.
    is_cut_short: bool,
    version: Version,
    main_plugin: MainPlugin,
    /// Path of the pod's network namespace.
    netns: String,
    addressing: Addressing,
    /// The requested pools and ranges, for messages.
    pools: String,
    /// Only for a claim: the requested addresses, which its driver sets in any case.
    set_by_driver: Option<String>,
}

/// How one attempt to get addresses has ended, unless the ADD fails.
enum Attempt {
    /// With this result.
    Done(Value),
    /// A device or another pod uses an address. The attempt is undone, and the next one gets another address.
    GaveWay,
}

impl Call {
    fn is_claim(&self) -> bool {
        self.set_by_driver.is_some()
    }

    async fn run(
        &self,
        session: &mut Session,
        args: Args,
        netns: v1::Netns,
        summary: &mut CallSummary,
    ) -> Result<Value, Failure> {
        if self.is_claim() {
            let delivery = deliver::for_claim(session, &self.attachment, self.deadline).await;
            delivery.map_err(|error| self.call_failure(session, &error))?;
        } else {
            deliver::for_attachment(session, &self.attachment, DELIVERY).await;
        }
        self.check_rename(session).await?;
        let request = self.request(session, args, netns);
        // The time limit ends this, since each attempt waits for a probe or for the cluster.
        loop {
            match self.attempt(session, &request, summary).await? {
                Attempt::Done(result) => return Ok(result),
                Attempt::GaveWay => session.take_next_stamp(),
            }
        }
    }

    async fn attempt(
        &self,
        session: &mut Session,
        request: &v1::AllocateRequest,
        summary: &mut CallSummary,
    ) -> Result<Attempt, Failure> {
        let beginning = self.begin(session);
        if let Some(pod) = &request.pod {
            imported::wait_for_predecessor(&session.dir, pod, self.deadline).await;
        }
        let mut answer = self.allocate(session, request).await;
        // If the ADD failed, dropping the begun file removes it.
        let begun = beginning.join();
        for _epoch in 0..MAX_EPOCHS {
            let Err(StampedError::Call(refusal)) = &answer else { break };
            // Whether the ADD took effect follows from its own refusal, not from the calls below.
            let effect = refusal.effect;
            let started_over =
                match rewind::is_proved(session, refusal, &self.attachment, self.deadline).await {
                    Ok(false) => break,
                    Ok(true) => rewind::start_over(session, self.deadline).await,
                    Err(error) => Err(error.into()),
                };
            answer = match started_over {
                // A DEL has ended the attachment meanwhile. It did so in the old epoch, so in the new one this ADD
                // would succeed wrongly.
                Ok(()) if !ledger::is_expected(&session.dir, &self.attachment) => break,
                Ok(()) => self.allocate(session, request).await,
                Err(StampedError::Call(error)) => Err(CallError { effect, ..error }.into()),
                Err(error) => Err(error),
            };
        }
        let response = self.judge(session, answer)?;
        self.finish(session, begun, request, response, summary).await
    }

    /// Checks and records the cluster's answer, and returns what to print.
    async fn finish(
        &self,
        session: &mut Session,
        begun: io::Result<Option<Begun>>,
        request: &v1::AllocateRequest,
        response: v1::AllocateResponse,
        summary: &mut CallSummary,
    ) -> Result<Attempt, Failure> {
        let incarnation = response.header.unwrap_or_default().incarnation;
        let allocation = response.allocation.unwrap_or_default();
        // If the client had to send this ADD twice, the cluster does not call the second answer fresh.
        let fresh =
            response.fresh || allocation.made.is_some_and(|made| made.boot_ns == session.boot_ns());
        let earlier = if fresh && !self.is_claim() {
            Ok(None)
        } else {
            ledger::read(&session.dir.ledger().join(self.attachment.file_name()))
        };
        let is_first = self.is_claim() && fresh && matches!(earlier, Ok(None));
        planted!(AbortsRepeatedAdd => let is_first = self.is_claim() && matches!(earlier, Ok(None)));
        let earlier = earlier.ok().flatten().filter(|_| !fresh);
        if let Some(earlier) = &earlier {
            self.check_with_ledger(earlier, &session.boot_id, &allocation)?;
        }
        summary.addresses = allocation.addresses.iter().map(|held| held.cidr.clone()).collect();
        if fresh && let Err(failure) = self.check_new(session, &allocation).await {
            drop(begun);
            self.undo(session, &[], None).await;
            return Err(failure);
        }
        let known = Known {
            sources: response.sources,
            is_vacated: response.vacated,
            doubt: response.doubt,
        };
        // That the cluster calls the ADD a repeat shows nothing: the earlier run may have failed, or the volumes may be old.
        let printed = earlier.as_ref().filter(|it| it.vouches_for(&allocation, &session.boot_id));
        let was_alone = match printed {
            Some(earlier) => earlier.was_alone,
            None => match self.find_others(session, &allocation, known, summary).await {
                Ok(Others::Devices(answers)) => {
                    drop(begun);
                    return self.give_way(session, &answers, fresh, summary).await;
                }
                Ok(others) => matches!(others, Others::None),
                Err(doubt) => {
                    drop(begun);
                    return self.give_up(session, &doubt, fresh).await;
                }
            },
        };
        let was_expected = ledger::is_expected(&session.dir, &self.attachment);
        let (new, tables_lock) = match self.new_result(session, &allocation) {
            Ok((result, lock)) => (Ok(result), lock),
            Err(failure) => (Err(failure), None),
        };
        // The tables that a claim had in its last pod may be in use in this one.
        let is_same_pod =
            |it: &Record| allocation.pod.as_ref().is_none_or(|pod| pod.uid == it.pod_uid);
        let earlier = earlier.filter(|it| tables_lock.is_none() || is_same_pod(it));
        let (document, printed) = self.document(new, earlier.as_ref(), &allocation);
        let printed = Printed { is_first, was_alone, ..printed };
        let kept = self.keep(session, begun, request, (&allocation, incarnation), printed);
        drop(tables_lock);
        let outcome = match kept {
            Ok(is_alone) if !(was_expected && is_alone) && self.forget_if_ended(session).await => {
                let text = "a DEL released the addresses while this ADD was running";
                Err(failure::of_node("FENCED", &self.pools, "retry with a new ADD", &text))
            }
            Ok(_) => document,
            Err(failure) => Err(failure),
        };
        match outcome {
            Ok(_) => drop(deliver::all(session, DELIVERY).await),
            Err(_) if fresh => drop(self.undo(session, &[], None).await),
            // The record may have this stamp now. After a recovery, an abort would then release addresses in use.
            Err(_) => {}
        }
        outcome.map(Attempt::Done)
    }

    /// Leaves the addresses to the devices that have answered for them.
    async fn give_way(
        &self,
        session: &mut Session,
        answers: &[v1::ProbeAnswer],
        fresh: bool,
        summary: &mut CallSummary,
    ) -> Result<Attempt, Failure> {
        let kept_back = if fresh { self.undo(session, answers, None).await } else { None };
        if kept_back.is_none() || !self.may_take_next(answers) {
            return Err(self.answered_failure(answers, kept_back.as_deref()));
        }
        for v1::ProbeAnswer { address, mac, .. } in answers {
            tracing::warn!(address, mac, "a device uses the address; asking for another one");
        }
        summary.degraded_reason = ADDRESS_ANSWERS;
        Ok(Attempt::GaveWay)
    }
}
