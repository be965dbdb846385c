//! The commands of scenarios.
//!
//! - `allocate container=C SLOTS [requested=A,B] [pod=NAMESPACE/NAME uid=U] [space=S]`: an ADD.
//!   `SLOTS` are read from left to right: `range=CIDR` or `pool=NAME` begins a slot, `or-range=` or
//!   `or-pool=` adds an alternative to it. `first= last= exclude=A,B gateway= whole lenient` apply
//!   to the range before them, `in=SPACE` to the slot. `C{1..3}` anywhere makes three commands.
//!   `replaces=C` names the only older sandbox that it may replace. `identity=NAME` and
//!   `live-migration` are the keys of the configuration, and `routers=A,B` its other routers.
//!   `without=CIDR,…` are its exclusions for pools, and `name-servers=A,B` its name servers.
//! - `release`, `abort container=C [spooled] [previous=A,B]`: a DEL, and the abort of an ADD.
//! - `probe`: an ADD whose plugin probes; see `probe.rs`. `doubt`, `pools-checked`, `retirements`: see `doubt.rs`.
//! - `collect node=N victim=C[@REVISION] …`: garbage collection. The default is the present
//!   revision.
//! - `retire NODE [machine=M]`, `accept NODE machine=M`: decisions of an operator. With
//!   `silent-at=REVISION`, a controller retires. `release-subnets NODE`: a controller frees empty subnets.
//! - `pool-create NAME cidr= …`, `pool-update NAME …`, `pool-delete NAME`, with `first= last=
//!   exclude= gateway= via=A,B (next hops of routes) dns=A,B route=DST allocate-gateway whole order=
//!   cool-down= if-revision= disabled=BOOL moved-from=`. An update keeps the settings that it does not name.
//!   `placement.rs` has the words for groups, limits and subnets, and the commands `label`, `subnets`
//!   and `explain`.
//! - `initialize ID recovering`, `restore ID [settings]`, `recover OLD NEW`: start a recovery. `report
//!   [node=N] [more] [gone] [running] CONTAINER=ADDRESS/LENGTH …`: the ledger of a node. `skip NODE [force]`:
//!   skip the report of a node. `finish [NODE …]`: end the recovery; without names, with all known
//!   nodes. The records of a report can be `imported`, or `foreign` (not in the ledger; the report
//!   then began just now, or at `opened=REVISION`). They can have `kept=`, `spare=` and `routers=`.
//! - `reserve A[-B] [for=NAMESPACE/NAME]`, `unreserve A[-B]`.
//! - `declare [prune] ; pool NAME cidr= … ; reserve A[-B] …`: declared objects.
//! - `release-address A container=C [if-revision=]`: an operator ends an attachment.
//! - `handover`, `import`, `confirm`, `checked`, `service`, `duplicates`: see `handover.rs`.
//! - `close INCARNATION`, `save`, `load`, `form`: see `sources.rs`.
//! - `version N`: raise the cluster's version.
//! - `advance 31s`: let time pass. `restart`: load the state from its records. `new`: start with an
//!   empty state; with `version=N`, of that cluster version.
//! - `range CIDR …`, `pools`, `lost-pools`, `stand-ins`, `ranges`, `owners`, `address A …`, `node N`, `nodes`, `unreported`, `fences`: queries.
//!   `revision` is that of the last command.
//! - `shortage …`: like `allocate`, but prints the advice in the error of a full pool. Only the node
//!   `dead` is known to be silent.
//! - `full SLOTS [later=31s]`: the slots without a free address.
//! - `record container=C A …`: the response to a node that records these addresses.
//! - `forgotten …`: whether such a record proves that the cluster has lost an allocation.
//!
//! All commands accept `node=n1 if=net1 network=net space=default machine=m1` (the defaults),
//! `stamp=EPOCH:NANOSECONDS` (by default epoch 1, and newer with each command) and `boot=` (by
//! default one for each epoch).

use std::net::IpAddr;

use crate::recordings::OnTape as _;
use ipnet::IpNet;
use quorate_state::command::{
    Allocate, Collect, Command, Declaration, DeclaredPool, InlineRange, NodeReport, PoolChoice,
    PoolSpec, Release, ReportedAddress, ReportedAttachment, ReservationSpec, Slot,
};
use quorate_state::types::{
    AddressKey, AttachmentKey, ClusterTime, Kept, Netns, NodeKey, Order, Pod, PoolKey, Revision,
    Route, Stamp,
};
use quorate_state::{State, VERSION};

use super::words::{Words, duration_ms, network, networks, parse, span};
use super::{Runner, placement, show, state_of};

const WHO: [&str; 7] = ["node", "container", "if", "network", "space", "machine", "stamp"];
/// The other words of a report that name no container.
const OF_REPORT: &str = "unowned pod identity uid boot more waits unclear gone running begun imported foreign opened kept spare \
                         routers gateway began pool retirements";

impl Runner {
    pub(super) fn command(&mut self, line: &str) -> Result<String, String> {
        let words = Words::of(line);
        self.index += 1;
        match words.verb {
            "allocate" => self.apply(self.allocate(&words)?),
            "release" => self.apply(Command::Release(self.release(&words)?)),
            "abort" => self.apply(Command::Abort(self.release(&words)?)),
            "probe" => self.probe(&words),
            "collect" => self.apply(self.collect(&words)?),
            "pool-create" => self.apply(Command::CreatePool(pool(&words, None)?)),
            "pool-update" => self.apply(self.pool_update(&words)?),
            "pool-delete" => self.apply(Command::DeletePool(pool_key(&words)?)),
            "reserve" => self.apply(Command::CreateReservation(reserve(&words)?)),
            "declare" => self.apply(declare(line)?),
            "release-address" => self.apply(self.release_address(&words)?),
            "handover" | "import" | "confirm" => self.apply(self.of_handover(&words)?),
            "label" | "namespace" => self.apply(placement::label(&words)?),
            "checked" => self.checked(&words),
            "unreserve" => {
                let (first, last) = span(words.plain(0)?)?;
                let space = words.text_or("space", "default");
                self.apply(Command::DeleteReservation { space, first, last })
            }
            "initialize" => self.apply(initialize(&words)?),
            "restore" => {
                let id = words.plain(0)?;
                if words.has("settings") {
                    self.state = crate::settings_of(&self.state);
                }
                self.state.start_recovery(id, id);
                Ok(String::new())
            }
            "recover" => self.apply(Command::BeginRecovery {
                of: words.plain(0)?.to_owned(),
                incarnation: words.plain(1)?.to_owned(),
            }),
            "close" => self.apply(Command::CloseRecovery(words.plain(0)?.to_owned())),
            "save" | "load" | "form" => self.of_sources(&words),
            "skip-silent" => self.apply(skip_silent(&words)?),
            "forgotten" => self.forgotten(&words),
            "report" => self.apply(Command::Report(self.report(&words)?)),
            "skip" if words.has("force") => {
                self.apply(Command::SkipNodeByForce(node(words.plain(0)?)))
            }
            "doubt" | "pools-checked" | "retirements" => self.of_doubt(&words),
            "skip" => self.apply(Command::SkipNode(node(words.plain(0)?))),
            "finish" => self.finish(&words),
            "version" => self.apply(Command::RaiseVersion(parse(words.plain(0)?)?)),
            "new" => {
                *self = Runner::new();
                if let Some(version) = words.text("version") {
                    self.state = state_of(parse(version)?);
                }
                Ok(String::new())
            }
            "advance" => self.advance(&words),
            "restart" => self.restart(),
            "retire" => self.apply(Command::RetireNode {
                node: node(words.plain(0)?),
                machine_id: words.text("machine").map(str::to_owned),
                silent_at: revision(&words, "silent-at")?,
            }),
            "workload" | "workload-deleted" | "end-wait" => self.about_waits(&words),
            "release-node" => self.release_node(&words),
            "release-subnets" => self.apply(Command::ReleaseSubnets(node(words.plain(0)?))),
            "accept" => self.apply(Command::AcceptNode {
                node: node(words.plain(0)?),
                machine_id: words.text("machine").ok_or("accept needs a machine")?.to_owned(),
            }),
            _ => self.query(&words),
        }
    }

    /// `workload NAME`, `workload-deleted NAME [at=INDEX]` and `end-wait ADDRESS IDENTITY`
    fn about_waits(&mut self, words: &Words<'_>) -> Result<String, String> {
        let first = words.plain(0)?;
        let deleted_at = revision(words, "at")?.unwrap_or(self.state.cluster().revision);
        let names = |verb| Vec::from_iter((words.verb == verb).then(|| format!("c1/{first}")));
        self.apply(match words.verb {
            "end-wait" => Command::EndWait {
                place: AddressKey { space: "default".to_owned(), address: parse(first)? },
                identity: format!("c1/{}", words.plain(1)?),
            },
            _ => Command::SetWorkloads {
                existing: names("workload"),
                deleted: names("workload-deleted"),
                deleted_at,
            },
        })
    }

    fn release_node(&mut self, words: &Words<'_>) -> Result<String, String> {
        let silent_at = revision(words, "silent-at")?.unwrap_or(self.state.cluster().revision);
        self.apply(Command::ReleaseNode { node: node(words.plain(0)?), silent_at })
    }

    fn query(&self, words: &Words<'_>) -> Result<String, String> {
        match words.verb {
            "full" => self.full(words),
            "shortage" => self.shortage(words),
            "explain" => self.explain(words),
            "subnets" => Ok(placement::subnets(&self.state)),
            "record" => self.record(words),
            "service" => self.service(words),
            "duplicates" => self.duplicates(words),
            "revision" => Ok(self.state.cluster().revision.index.to_string()),
            "unreported" => {
                let nodes = self.state.nodes(None).filter(|node| node.is_unreported);
                Ok(format!("unreported: [{}]", show::join(nodes.map(|node| node.key))))
            }
            "nodes" => Ok(show::nodes(&self.state)),
            "range" => range(words),
            "pools" => Ok(show::pools(&self.state)),
            "stand-ins" => Ok(show::stand_ins(&self.state)),
            "lost-pools" => Ok(format!("lost: [{}]", show::join(self.state.lost_pools()))),
            "ranges" => Ok(show::ranges(&self.state)),
            "owners" => Ok(show::owners(&self.state, &words.text_or("space", "default"))),
            "fences" => Ok(show::fences(&self.state)),
            "node" => Ok(show::node(&self.state, &node(words.plain(0)?))),
            "address" => {
                let space = words.text_or("space", "default");
                let address = parse(words.plain(0)?)?;
                Ok(show::address(&self.state, &space, address))
            }
            other => Err(other.to_owned()),
        }
    }

    pub(super) fn apply(&mut self, command: Command) -> Result<String, String> {
        let (outcome, changes) = self.state.apply_on_tape(&command, self.at());
        Ok(show::outcome(&outcome, &changes))
    }

    fn advance(&mut self, words: &Words<'_>) -> Result<String, String> {
        self.clock_ms += duration_ms(words.plain(0)?)?;
        // Time advances only with log entries, so apply a command without an effect.
        self.apply(Command::Note)
    }

    fn restart(&mut self) -> Result<String, String> {
        let reloaded = State::from_records(self.state.records()).map_err(|e| e.to_string())?;
        let same = reloaded.digest() == self.state.digest();
        self.state = reloaded;
        Ok(if same { "the same state" } else { "ANOTHER STATE" }.to_owned())
    }

    pub(super) fn stamp(&self, words: &Words<'_>) -> Result<Stamp, String> {
        let now = Stamp { epoch: 1, boot_ns: self.index * 1_000 };
        Ok(words.stamp()?.unwrap_or(now))
    }

    pub(super) fn allocate(&self, words: &Words<'_>) -> Result<Command, String> {
        words.only(
            &[
                &WHO[..],
                &["requested", "pod", "uid", "boot", "pool", "or-pool", "range", "or-range"],
                &["first", "last", "exclude", "gateway", "whole", "lenient", "in"],
                &[
                    "replaces",
                    "identity",
                    "live-migration",
                    "vm-start",
                    "no-new-pools",
                    "routers",
                    "bridge",
                    "without",
                    "name-servers",
                    "among",
                ],
            ]
            .concat(),
        )?;
        Ok(Command::Allocate(Box::new(Allocate {
            attachment: attachment(words),
            stamp: self.stamp(words)?,
            space: words.text_or("space", "default"),
            slots: slots(words)?,
            requested: words.list("requested")?,
            pod: pod(words),
            live_migration: words.has("live-migration"),
            vm_start: words.has("vm-start"),
            creates_no_pools: words.has("no-new-pools"),
            bridge_is_gateway: words.has("bridge"),
            netns: Netns::default(),
            boot_id: boot(words, self.stamp(words)?),
            machine_id: words.text_or("machine", "m1"),
            replaces: words.text("replaces").map(str::to_owned),
            routers: words.list("routers")?,
            exclude: words.list("without")?,
            name_servers: words.list("name-servers")?,
            among: words.list("among")?.into_iter().map(|it| (it, it)).collect(),
        })))
    }

    fn full(&self, words: &Words<'_>) -> Result<String, String> {
        let later_ms = words.text("later").map_or(Ok(0), duration_ms)?;
        let now = ClusterTime((self.clock_ms + later_ms) * 1_000_000);
        let node = words.text("node").map(node);
        let full =
            self.state.full(node.as_ref(), &words.text_or("space", "default"), &slots(words)?, now);
        Ok(show::full(&full))
    }

    /// The advice in the error of an ADD that gets no address.
    fn shortage(&self, words: &Words<'_>) -> Result<String, String> {
        let Command::Allocate(request) = self.allocate(words)? else { return Err("an ADD".into()) };
        let is_silent = |node: &NodeKey| node.name == "dead";
        let shortage = self.state.shortage(&request, 0, is_silent).ok_or("no such pool")?;
        Ok(format!("{shortage} [{}]", shortage.remedy()))
    }

    fn record(&self, words: &Words<'_>) -> Result<String, String> {
        let place = |address| {
            let address = IpNet::from(parse::<IpAddr>(address)?);
            Ok(ReportedAddress { space: words.text_or("space", "default"), address })
        };
        let addresses: Result<_, String> = words.all_plain().map(place).collect();
        let record = ReportedAttachment {
            attachment: attachment(words),
            pod: pod(words),
            addresses: addresses?,
            ..ReportedAttachment::default()
        };
        Ok(show::differences(&self.state.differences([&record])))
    }

    fn finish(&mut self, words: &Words<'_>) -> Result<String, String> {
        let mut nodes: Vec<NodeKey> = words.all_plain().map(node).collect();
        if nodes.is_empty() {
            nodes = self.state.nodes(None).map(|node| node.key).collect();
        }
        self.apply(Command::FinishRecovery { nodes })
    }

    /// `CONTAINER=ADDRESS/LENGTH,...` for each record.
    fn report(&self, words: &Words<'_>) -> Result<NodeReport, String> {
        let stamp = self.stamp(words)?;
        let others = Vec::from_iter(WHO.into_iter().chain(OF_REPORT.split(' ')));
        let space = words.text_or("space", "default");
        let reported = |name: &str| -> Result<Vec<ReportedAddress>, String> {
            let all = words.list(name)?.into_iter();
            Ok(all.map(|address| ReportedAddress { space: space.clone(), address }).collect())
        };
        let mut kept = Vec::new();
        for (name, why) in [("kept", Kept::Guest), ("spare", Kept::Spare), ("unowned", Kept::Guest)]
        {
            kept.extend(reported(name)?.into_iter().map(|one| (one, why)));
        }
        let records = words.pairs.iter().filter(|(name, _)| !others.contains(name));
        let records: Result<Vec<_>, String> = records
            .map(|(container, _)| {
                let key = AttachmentKey { container_id: (*container).into(), ..attachment(words) };
                Ok(ReportedAttachment {
                    attachment: key,
                    stamp,
                    boot_id: boot(words, stamp),
                    pod: pod(words),
                    netns: Netns::default(),
                    gone: words.has("gone"),
                    running: words.has("running"),
                    imported: words.has("imported"),
                    addresses: reported(container)?,
                    kept: kept.clone(),
                    unowned: reported("unowned")?,
                    routers: words.list("routers")?,
                    pools: words.list("pool")?,
                    gateways: words.list("gateway")?.into_iter().map(Some).collect(),
                })
            })
            .collect();
        let (mut records, mut foreign, mut opened) = (records?, Vec::new(), None);
        if words.has("foreign") {
            foreign = std::mem::take(&mut records);
            opened = Some(revision(words, "opened")?.unwrap_or(self.state.cluster().revision));
        }
        Ok(NodeReport {
            retirements: if words.has("retirements") {
                self.retirements.clone()
            } else {
                Default::default()
            },
            node: attachment(words).node,
            machine_id: words.text_or("machine", "m1"),
            records,
            last: !words.has("more"),
            waits: words.has("waits"),
            unclear: words.has("unclear"),
            begun: words.text_or("begun", ""),
            foreign,
            began: revision(words, "began")?,
            opened,
        })
    }

    /// Whether a record proves that the cluster has lost an allocation.
    fn forgotten(&self, words: &Words<'_>) -> Result<String, String> {
        let report = self.report(words)?;
        let forgotten = report.records.iter().any(|record| self.state.has_forgotten(record));
        Ok(if forgotten { "forgotten" } else { "nothing is forgotten" }.to_owned())
    }

    fn release(&self, words: &Words<'_>) -> Result<Release, String> {
        words.only(&[&WHO[..], &["spooled", "boot", "previous", "alone"]].concat())?;
        let stamp = self.stamp(words)?;
        let previous = words.text("previous").unwrap_or_default();
        let previous = previous.split(',').filter(|text| !text.is_empty());
        let previous: Result<_, _> = previous.map(str::parse).collect();
        Ok(Release {
            attachment: attachment(words),
            stamp,
            spooled: words.has("spooled"),
            boot_id: boot(words, stamp),
            previous: previous.map_err(|error| format!("previous: {error}"))?,
            answers: Vec::new(),
            was_alone: words.has("alone"),
        })
    }

    fn collect(&self, words: &Words<'_>) -> Result<Command, String> {
        words.only(&[&WHO[..], &["victim", "boot"]].concat())?;
        let victims = words.pairs.iter().filter(|(name, _)| *name == "victim");
        let victims: Result<Vec<_>, String> = victims
            .map(|(_, victim)| {
                let (container, at) = victim.split_once('@').unwrap_or((victim, ""));
                let key = AttachmentKey { container_id: container.to_owned(), ..attachment(words) };
                let index = match at {
                    "" => self.state.allocation(&key).map_or(0, |held| held.revision.index),
                    at => parse(at)?,
                };
                Ok((key, Revision { index, position: 0 }))
            })
            .collect();
        Ok(Command::Collect(Collect {
            node: attachment(words).node,
            stamp: self.stamp(words)?,
            boot_id: boot(words, self.stamp(words)?),
            machine_id: words.text_or("machine", "m1"),
            victims: victims?,
        }))
    }

    fn pool_update(&self, words: &Words<'_>) -> Result<Command, String> {
        let stored = self.state.pool(&pool_key(words)?).map(|pool| pool.spec.clone());
        let (keeps_disabled, if_revision) = (words.text("disabled").is_none(), if_revision(words)?);
        let moved_from = words.text("moved-from").map(network).transpose()?;
        let pool = DeclaredPool { keeps_disabled, moved_from, ..pool(words, stored)?.into() };
        Ok(Command::UpdatePool { pool, if_revision })
    }

    fn release_address(&self, words: &Words<'_>) -> Result<Command, String> {
        let attachment = attachment(words);
        let present = self.state.allocation(&attachment).map(|held| held.revision);
        let place = AddressKey {
            space: words.text_or("space", "default"),
            address: parse(words.plain(0)?)?,
        };
        let if_revision = if_revision(words)?.or(present).unwrap_or_default();
        Ok(Command::ReleaseAddress { place, attachment, if_revision })
    }
}

pub(super) fn if_revision(words: &Words<'_>) -> Result<Option<Revision>, String> {
    revision(words, "if-revision")
}

pub(super) fn revision(words: &Words<'_>, name: &str) -> Result<Option<Revision>, String> {
    words.text(name).map(|index| Ok(Revision { index: parse(index)?, position: 0 })).transpose()
}

/// `skip-silent INCARNATION NODE ADDRESS,… [pod=NAMESPACE/NAME]`, where the pod shows the first address.
fn skip_silent(words: &Words<'_>) -> Result<Command, String> {
    let addresses: Vec<_> = words.plain(2)?.split(',').map(parse).collect::<Result<_, _>>()?;
    let owner = words.text("pod").and_then(|it| it.split_once('/')).map(|(namespace, name)| {
        let pod = Pod { namespace: namespace.into(), name: name.into(), ..Pod::default() };
        (pod, "net1".to_owned())
    });
    Ok(Command::SkipSilentNode {
        incarnation: words.plain(0)?.to_owned(),
        node: node(words.plain(1)?),
        owners: addresses.iter().copied().zip(owner).collect(),
        addresses,
    })
}

fn initialize(words: &Words<'_>) -> Result<Command, String> {
    Ok(Command::Initialize {
        cluster_id: words.plain(0)?.to_owned(),
        incarnation: words.plain(0)?.to_owned(),
        version: words.text("version").map_or(Ok(VERSION), parse)?,
        recovering: words.has("recovering"),
    })
}

fn declare(line: &str) -> Result<Command, String> {
    let mut declared = Declaration::default();
    for words in line.split(';').map(Words::of) {
        match words.verb {
            "declare" => declared.prune = words.has("prune"),
            "pool" => declared.pools.push(DeclaredPool {
                spec: pool(&words, None)?,
                keeps_disabled: words.text("disabled").is_none(),
                keeps_placement: words.has("old-client"),
                keeps_selection: words.has("old-client") || words.has("no-selection"),
                keeps_namespace_selector: words.has("old-client") || words.has("no-selection"),
                moved_from: words.text("moved-from").map(network).transpose()?,
            }),
            "reserve" => declared.reservations.push(reserve(&words)?),
            other => return Err(other.to_owned()),
        }
    }
    Ok(Command::Declare(declared))
}

/// `NAME`, or `CLUSTER/NAME`.
pub(super) fn node(name: &str) -> NodeKey {
    let (cluster, name) = name.split_once('/').unwrap_or(("c1", name));
    NodeKey { cluster: cluster.into(), name: name.to_owned() }
}

pub(super) fn pod(words: &Words<'_>) -> Pod {
    let (namespace, name) = words.text("pod").and_then(|p| p.split_once('/')).unwrap_or_default();
    Pod {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        uid: words.text_or("uid", ""),
        identity: words.text("identity").map(str::to_owned),
    }
}

pub(super) fn attachment(words: &Words<'_>) -> AttachmentKey {
    AttachmentKey {
        node: node(&words.text_or("node", "n1")),
        container_id: words.text_or("container", ""),
        ifname: words.text_or("if", "net1"),
        network: words.text_or("network", "net"),
    }
}

fn slots(words: &Words<'_>) -> Result<Vec<Slot>, String> {
    let mut slots: Vec<Slot> = Vec::new();
    for (name, value) in &words.pairs {
        let choice = match *name {
            "range" | "or-range" => PoolChoice::Inline(InlineRange::of(network(value)?)),
            "pool" | "or-pool" => PoolChoice::Named((*value).to_owned()),
            "in" => {
                let slot = slots.last_mut().ok_or("in needs a slot before it")?;
                slot.space = Some((*value).to_owned());
                continue;
            }
            _ => {
                narrow(slots.last_mut().and_then(|slot| slot.choices.last_mut()), name, value)?;
                continue;
            }
        };
        match slots.last_mut() {
            Some(slot) if name.starts_with("or-") => slot.choices.push(choice),
            _ => slots.push(Slot { choices: vec![choice], ..Slot::default() }),
        }
    }
    Ok(slots)
}

/// Bounds apply to the range before them.
fn narrow(choice: Option<&mut PoolChoice>, name: &str, value: &str) -> Result<(), String> {
    let bound = ["first", "last", "exclude", "gateway", "whole", "lenient"].contains(&name);
    let range = match choice {
        Some(PoolChoice::Inline(range)) => range,
        _ if bound => return Err(format!("{name} needs a range before it")),
        _ => return Ok(()),
    };
    match name {
        "first" => range.first = Some(parse(value)?),
        "last" => range.last = Some(parse(value)?),
        "exclude" => range.exclude = networks(value)?,
        "gateway" => range.gateway = Some(parse(value)?),
        "whole" => range.whole_prefix = true,
        "lenient" => range.lenient = true,
        _ => {}
    }
    Ok(())
}

fn pool_key(words: &Words<'_>) -> Result<PoolKey, String> {
    Ok(PoolKey { space: words.text_or("space", "default"), name: words.plain(0)?.to_owned() })
}

/// The definition of a pool: the given words, and the existing pool for the rest.
fn pool(words: &Words<'_>, stored: Option<PoolSpec>) -> Result<PoolSpec, String> {
    let bounds =
        ["space", "cidr", "first", "last", "exclude", "gateway", "allocate-gateway", "via", "dns"];
    let others = ["route", "whole", "order", "cool-down", "if-revision", "disabled", "moved-from"];
    words.only(&[&bounds[..], &others, &placement::WORDS].concat())?;
    let mut spec = match stored {
        Some(spec) => spec,
        None => PoolSpec::of(
            pool_key(words)?,
            network(words.text("cidr").ok_or("a pool needs a cidr")?)?,
        ),
    };
    let address = |text: &str| if text == "none" { Ok(None) } else { parse(text).map(Some) };
    for (name, value) in &words.pairs {
        match *name {
            "cidr" => spec.cidr = network(value)?,
            "first" => spec.first = address(value)?,
            "last" => spec.last = address(value)?,
            "exclude" => spec.exclude = networks(value)?,
            "gateway" => spec.gateway = address(value)?,
            "allocate-gateway" => spec.allocate_gateway = true,
            "via" => spec.routes = value.split(',').map(default_route).collect(),
            "dns" => spec.dns.nameservers = value.split(',').map(Into::into).collect(),
            "route" => spec.routes = vec![Route { dst: (*value).into(), ..Route::default() }],
            "whole" => spec.whole_prefix = true,
            "disabled" => spec.disabled = parse(value)?,
            "cool-down" => spec.cool_down_ms = duration_ms(value)?,
            "order" => {
                spec.order = match *value {
                    "lowest" => Order::Lowest,
                    "sequential" => Order::Sequential,
                    other => return Err(format!("order {other}")),
                }
            }
            _ => placement::set(&mut spec.placement, name, value)?,
        }
    }
    Ok(spec)
}

fn default_route(gw: &str) -> Route {
    Route { dst: "0.0.0.0/0".into(), gw: gw.to_owned(), ..Route::default() }
}

fn reserve(words: &Words<'_>) -> Result<ReservationSpec, String> {
    let (first, last) = span(words.plain(0)?)?;
    Ok(ReservationSpec {
        space: words.text_or("space", "default"),
        first,
        last,
        identity: words.text("for").map(str::to_owned),
        note: words.text_or("note", ""),
    })
}

fn range(words: &Words<'_>) -> Result<String, String> {
    let cidr = network(words.plain(0)?)?;
    let bound = |name: &str| words.text(name).map(parse::<IpAddr>).transpose();
    let bounds = quorate_state::range::Bounds {
        first: bound("first")?,
        last: bound("last")?,
        whole_prefix: words.has("whole"),
        lenient: words.has("lenient"),
    };
    Ok(show::range(quorate_state::range::usable(cidr, bounds)))
}

/// By default, each epoch is a separate boot.
pub(super) fn boot(words: &Words<'_>, stamp: Stamp) -> String {
    words.text_or("boot", &format!("b{}", stamp.epoch))
}
