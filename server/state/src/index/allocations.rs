//! Allocations, by attachment, by pod interface, by identity and by virtual machine.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use quorate_proto::identity::cut_name;
use xxhash_rust::xxh3::xxh3_64;

use crate::index::counts::remove_from;
use crate::index::hashed::hash;
use crate::index::packed;
use crate::index::packed::{Fields, Packed, PoolAddress};
use crate::index::vm::{Vm, returning};
use crate::model::record::Allocation;
use crate::model::types::{AttachmentKey, NodeKey, Pod, PoolKey, Revision};

/// All allocations, packed. The sets share the bytes and order them by parts of themselves: copies
/// of the keys of a million allocations would double the memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Allocations {
    by_attachment: BTreeSet<ByAttachment>,
    /// Allocations of pods with a uid. A pod interface has at most one
    /// (docs/develop/semantics.md#one-pod-interface-one-address).
    by_pod: BTreeSet<ByPod>,
    /// Allocations of pods that are expected to return, by a hash of their identity, and of their cut name if they have one.
    /// `None` only begins a search.
    by_identity: BTreeSet<(u64, Option<ByAttachment>)>,
    /// Allocations of launcher pods, in the order of their last changes.
    by_vm: BTreeMap<Vm, BTreeSet<Launcher>>,
    /// Number of addresses in use that each pool has given. A shared one counts for each pod.
    given: BTreeMap<PoolKey, u64>,
}

impl Allocations {
    /// Builds the indexes. `given` is the number of addresses that each pool has given. Fails with
    /// an allocation that has the same attachment or pod interface as another one.
    pub(crate) fn new(
        mut all: Vec<Packed>,
        given: BTreeMap<PoolKey, u64>,
    ) -> Result<Allocations, Packed> {
        // Allocations loaded from disk are nearly in this order, which makes the sort fast.
        all.sort_by(|one, other| one.key().cmp(other.key()));
        let mut by_pod: Vec<_> = all.iter().filter_map(ByPod::new).collect();
        by_pod.sort_unstable();
        if let Some(twice) = all.windows(2).find(|pair| pair[0].key() == pair[1].key()) {
            return Err(twice[1].clone());
        }
        if let Some(twice) = by_pod.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(twice[1].packed.clone());
        }
        let mut new =
            Allocations { by_pod: by_pod.into_iter().collect(), given, ..Default::default() };
        all.iter().for_each(|packed| new.add_returning(packed));
        new.by_attachment = all.into_iter().map(ByAttachment).collect();
        Ok(new)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_attachment.len()
    }

    pub(crate) fn get(&self, attachment: &AttachmentKey) -> Option<Arc<Allocation>> {
        self.by_attachment.get(&packed::key(attachment)[..]).map(|entry| entry.0.unpack())
    }

    /// Number of addresses in use that a pool has given.
    pub(crate) fn given(&self, pool: &PoolKey) -> u64 {
        self.given.get(pool).copied().unwrap_or(0)
    }

    /// The pools whose addresses are in use.
    pub(crate) fn giving_pools(&self) -> impl Iterator<Item = &PoolKey> {
        self.given.keys()
    }

    /// All allocations in the order of their attachments.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Packed> {
        self.by_attachment.iter().map(|entry| &entry.0)
    }

    /// Allocations from an attachment on, in order.
    pub(crate) fn range<'a>(
        &'a self,
        from: Bound<&AttachmentKey>,
    ) -> impl Iterator<Item = Arc<Allocation>> + use<'a> {
        let from = from.map(packed::key);
        let from = from.as_ref().map(Vec::as_slice);
        let entries = self.by_attachment.range::<[u8], _>((from, Bound::Unbounded));
        entries.map(|entry| entry.0.unpack())
    }

    /// The allocations of a node, in order.
    pub(crate) fn of_node(&self, node: &NodeKey) -> impl Iterator<Item = &Packed> {
        let mut prefix =
            packed::key(&AttachmentKey { node: node.clone(), ..AttachmentKey::default() });
        prefix.truncate(Fields::of(&prefix).node.len());
        let from =
            self.by_attachment.range::<[u8], _>((Bound::Included(&prefix[..]), Bound::Unbounded));
        from.map(|entry| &entry.0).take_while(move |packed| packed.key().starts_with(&prefix))
    }

    /// Allocations of a container's interface in all networks.
    pub(crate) fn of_interface(&self, attachment: &AttachmentKey) -> Vec<Arc<Allocation>> {
        let key = packed::key(attachment);
        let interface = &key[..key.len() - Fields::of(&key).network.len()];
        self.by_attachment
            .range::<[u8], _>((Bound::Included(interface), Bound::Unbounded))
            .take_while(|entry| entry.0.key().starts_with(interface))
            .map(|entry| entry.0.unpack())
            .collect()
    }

    /// The allocation of a pod's interface, if the pod has a uid.
    pub(crate) fn of_pod(
        &self,
        attachment: &AttachmentKey,
        pod_uid: &str,
    ) -> Option<Arc<Allocation>> {
        let (key, uid) = (packed::key(attachment), packed::text(pod_uid));
        let wanted: &dyn PodInterface = &Interface::of(&uid, Fields::of(&key));
        self.by_pod.get(wanted).map(|entry| entry.packed.unpack())
    }

    /// The allocations of the pods with the identity of this one, and perhaps of others.
    pub(crate) fn of_identity(&self, pod: &Pod) -> impl Iterator<Item = &Packed> + use<'_> {
        self.with_hash(identity_hash(pod))
    }

    /// The allocations of the launcher pods with the cut name of this one, and perhaps of others.
    pub(crate) fn of_cut_name(&self, pod: &Pod) -> impl Iterator<Item = &Packed> + use<'_> {
        self.with_hash(cut_name_hash(pod))
    }

    fn with_hash(&self, hash: Option<u64>) -> impl Iterator<Item = &Packed> {
        hash.into_iter().flat_map(|hash| {
            let alike = self.by_identity.range((hash, None)..).take_while(move |it| it.0 == hash);
            alike.filter_map(|(_, entry)| Some(&entry.as_ref()?.0))
        })
    }

    /// The virtual machines that have launcher pods.
    pub(crate) fn vms(&self) -> impl Iterator<Item = &Vm> {
        self.by_vm.keys()
    }

    /// The allocations of a virtual machine. The one that changed last comes first.
    pub(crate) fn of_vm(&self, vm: &Vm) -> impl Iterator<Item = &Packed> + use<'_> {
        self.by_vm.get(vm).into_iter().flatten().rev().map(|(_, entry)| &entry.0)
    }

    /// Sets or removes an allocation, and returns the old one. The caller must also call
    /// [`Allocations::count`].
    pub(crate) fn set(
        &mut self,
        attachment: &AttachmentKey,
        new: Option<&Packed>,
    ) -> Option<Packed> {
        let old = self.by_attachment.take(&packed::key(attachment)[..]).map(|entry| entry.0);
        if let Some(entry) = old.as_ref().and_then(ByPod::new) {
            self.by_pod.remove(&entry);
        }
        if let Some(old) = &old {
            self.remove_returning(old);
        }
        if let Some(new) = new {
            self.add_returning(new);
            self.by_attachment.insert(ByAttachment(new.clone()));
            self.by_pod.extend(ByPod::new(new));
        }
        old
    }

    fn add_returning(&mut self, packed: &Packed) {
        let Some((hashes, vm, revision)) = returning_keys(packed) else { return };
        self.by_identity.extend(hashes.map(|hash| (hash, Some(ByAttachment(packed.clone())))));
        if let Some(vm) = vm {
            self.by_vm.entry(vm).or_default().insert((revision, ByAttachment(packed.clone())));
        }
    }

    fn remove_returning(&mut self, packed: &Packed) {
        let Some((hashes, vm, revision)) = returning_keys(packed) else { return };
        for hash in hashes {
            self.by_identity.remove(&(hash, Some(ByAttachment(packed.clone()))));
        }
        if let Some(vm) = vm {
            remove_from(&mut self.by_vm, &vm, &(revision, ByAttachment(packed.clone())));
        }
    }

    /// Updates the counters of pools after addresses were released and assigned.
    pub(crate) fn count(&mut self, lost: &[PoolAddress], got: &[PoolAddress]) {
        for PoolAddress { pool, .. } in lost {
            if let Some(count) = self.given.get_mut(pool) {
                *count -= 1;
                if *count == 0 {
                    self.given.remove(pool);
                }
            }
        }
        for PoolAddress { pool, .. } in got {
            match self.given.get_mut(pool) {
                Some(count) => *count += 1,
                None => drop(self.given.insert(pool.clone(), 1)),
            }
        }
    }
}

/// The allocation of a launcher pod, with the revision of its last change.
type Launcher = (Revision, ByAttachment);

/// What the indexes need of a pod that is expected to return.
fn returning_keys(packed: &Packed) -> Option<(impl Iterator<Item = u64>, Option<Vm>, Revision)> {
    let Allocation { attachment, pod, revision, .. } = packed.unpack_returning()?;
    let hashes = identity_hash(&pod).into_iter().chain(cut_name_hash(&pod));
    Some((hashes, Vm::of(&attachment, &pod), revision))
}

fn cut_name_hash(pod: &Pod) -> Option<u64> {
    cut_name(&pod.name).map(|name| hash(&(&pod.namespace, name)))
}

fn identity_hash(pod: &Pod) -> Option<u64> {
    returning(pod).map(|identity| hash(&(&pod.namespace, identity.name)))
}

/// An allocation, ordered by its attachment.
#[derive(Clone, Debug)]
pub(crate) struct ByAttachment(pub(crate) Packed);

impl Borrow<[u8]> for ByAttachment {
    fn borrow(&self) -> &[u8] {
        self.0.key()
    }
}

impl Ord for ByAttachment {
    fn cmp(&self, other: &ByAttachment) -> Ordering {
        self.0.key().cmp(other.0.key())
    }
}

impl PartialOrd for ByAttachment {
    fn partial_cmp(&self, other: &ByAttachment) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByAttachment {
    fn eq(&self, other: &ByAttachment) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ByAttachment {}

/// The interface of a pod, as packed bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Interface<'a> {
    /// Hash of the uid. It decides nearly every comparison, which is much faster than reading the
    /// packed bytes.
    hash: u64,
    pod_uid: &'a [u8],
    node: &'a [u8],
    network: &'a [u8],
    ifname: &'a [u8],
}

impl<'a> Interface<'a> {
    fn of(pod_uid: &'a [u8], fields: Fields<'a>) -> Interface<'a> {
        let Fields { node, container: _, ifname, network } = fields;
        Interface { hash: xxh3_64(pod_uid), pod_uid, node, network, ifname }
    }
}

/// Something with a pod interface. Lets a set of allocations be searched without building an
/// allocation.
trait PodInterface {
    fn hash(&self) -> u64;
    fn interface(&self) -> Interface<'_>;
}

impl PodInterface for Interface<'_> {
    fn hash(&self) -> u64 {
        self.hash
    }

    fn interface(&self) -> Interface<'_> {
        *self
    }
}

impl Ord for dyn PodInterface + '_ {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_hash = self.hash().cmp(&other.hash());
        by_hash.then_with(|| self.interface().cmp(&other.interface()))
    }
}

impl PartialOrd for dyn PodInterface + '_ {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for dyn PodInterface + '_ {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for dyn PodInterface + '_ {}

/// An allocation, ordered by its pod interface.
#[derive(Clone, Debug)]
struct ByPod {
    hash: u64,
    packed: Packed,
}

impl ByPod {
    /// `None` if the pod has no uid.
    fn new(packed: &Packed) -> Option<ByPod> {
        let (uid, _) = packed.pod()?;
        Some(ByPod { hash: xxh3_64(uid), packed: packed.clone() })
    }
}

impl PodInterface for ByPod {
    fn hash(&self) -> u64 {
        self.hash
    }

    fn interface(&self) -> Interface<'_> {
        // `new` has checked that there is a uid.
        self.packed.pod().map(|(uid, fields)| Interface::of(uid, fields)).unwrap_or_default()
    }
}

impl<'a> Borrow<dyn PodInterface + 'a> for ByPod {
    fn borrow(&self) -> &(dyn PodInterface + 'a) {
        self
    }
}

impl Ord for ByPod {
    fn cmp(&self, other: &ByPod) -> Ordering {
        let (one, other): (&dyn PodInterface, &dyn PodInterface) = (self, other);
        one.cmp(other)
    }
}

impl PartialOrd for ByPod {
    fn partial_cmp(&self, other: &ByPod) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByPod {
    fn eq(&self, other: &ByPod) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ByPod {}
