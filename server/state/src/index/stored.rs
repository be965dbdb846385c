//! Records as they are written: to the state, and to a checkpoint.

use std::net::IpAddr;
use std::sync::Arc;

use crate::index::packed::Packed;
use crate::model::access::{Enrolment, Registration, Revocation};
use crate::model::outcome::Event;
use crate::model::placement::Labels;
use crate::model::record::{Cluster, Cooling, Fence, Handover, Key, Node, Pool, Reservation};
use crate::model::types::Revision;
use crate::model::types::{AddressKey, AttachmentKey, NodeKey, PoolKey};

/// What a command changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// New content of records, `None` for a deleted one. If a key appears twice, the later entry
    /// counts.
    pub records: Vec<(Key, Option<Record>)>,
    /// History, in order.
    pub events: Vec<Event>,
}

/// The content of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Content of [`Key::Cluster`].
    Cluster(Cluster),
    /// Content of [`Key::Pool`].
    Pool(Arc<Pool>),
    /// Content of [`Key::Cursor`].
    Cursor(IpAddr),
    /// Content of [`Key::Allocation`]: an [`Allocation`](crate::model::record::Allocation).
    Allocation(Packed),
    /// Content of [`Key::Fence`].
    Fence(Fence),
    /// Content of [`Key::Node`].
    Node(Node),
    /// Content of [`Key::Cooling`].
    Cooling(Arc<Cooling>),
    /// Content of [`Key::Reservation`].
    Reservation(Arc<Reservation>),
    /// Content of [`Key::Handover`].
    Handover(Arc<Handover>),
    /// Content of [`Key::Enrolment`].
    Enrolment(Arc<Enrolment>),
    /// Content of [`Key::Revocation`].
    Revocation(Arc<Revocation>),
    /// Content of [`Key::Registration`].
    Registration(Arc<Registration>),
    /// Content of [`Key::Labels`].
    Labels(Arc<Labels>),
    /// Content of [`Key::CopiedLabels`].
    CopiedLabels(Arc<Labels>),
    /// Content of [`Key::Workload`].
    Workload(Revision),
    /// Content of [`Key::Namespace`].
    Namespace(Arc<Labels>),
    /// Content of [`Key::Vacated`].
    Vacated(IpAddr),
    /// Content of [`Key::FormerPool`].
    FormerPool(Arc<Pool>),
}

/// New content of one record, `None` to delete it.
#[derive(Clone, Debug)]
pub(crate) enum Write {
    Pool(PoolKey, Option<Arc<Pool>>),
    Cursor(PoolKey, Option<IpAddr>),
    Allocation(AttachmentKey, Option<Packed>),
    Fence(AttachmentKey, Option<Fence>),
    Node(NodeKey, Option<Node>),
    Cooling(AddressKey, Option<Arc<Cooling>>),
    Reservation(AddressKey, Option<Arc<Reservation>>),
    Handover(AddressKey, Option<Arc<Handover>>),
    Enrolment(NodeKey, Option<Arc<Enrolment>>),
    Revocation(String, Option<Arc<Revocation>>),
    Registration(String, Option<Arc<Registration>>),
    Labels(NodeKey, Option<Arc<Labels>>),
    CopiedLabels(NodeKey, Option<Arc<Labels>>),
    Workload(String, Option<Revision>),
    Namespace(String, Option<Arc<Labels>>),
    Vacated(AddressKey, Option<IpAddr>),
    FormerPool(PoolKey, Option<Arc<Pool>>),
}

impl Write {
    pub(crate) fn into_record(self) -> (Key, Option<Record>) {
        match self {
            Write::Pool(key, new) => (Key::Pool(key), new.map(Record::Pool)),
            Write::Cursor(key, new) => (Key::Cursor(key), new.map(Record::Cursor)),
            Write::Allocation(key, new) => (Key::Allocation(key), new.map(Record::Allocation)),
            Write::Fence(key, new) => (Key::Fence(key), new.map(Record::Fence)),
            Write::Node(key, new) => (Key::Node(key), new.map(Record::Node)),
            Write::Cooling(key, new) => (Key::Cooling(key), new.map(Record::Cooling)),
            Write::Reservation(key, new) => (Key::Reservation(key), new.map(Record::Reservation)),
            Write::Handover(key, new) => (Key::Handover(key), new.map(Record::Handover)),
            Write::Enrolment(key, new) => (Key::Enrolment(key), new.map(Record::Enrolment)),
            Write::Revocation(key, new) => (Key::Revocation(key), new.map(Record::Revocation)),
            Write::Registration(key, new) => {
                (Key::Registration(key), new.map(Record::Registration))
            }
            Write::Labels(key, new) => (Key::Labels(key), new.map(Record::Labels)),
            Write::CopiedLabels(key, new) => {
                (Key::CopiedLabels(key), new.map(Record::CopiedLabels))
            }
            Write::Workload(key, new) => (Key::Workload(key), new.map(Record::Workload)),
            Write::Namespace(key, new) => (Key::Namespace(key), new.map(Record::Namespace)),
            Write::Vacated(key, new) => (Key::Vacated(key), new.map(Record::Vacated)),
            Write::FormerPool(key, new) => (Key::FormerPool(key), new.map(Record::FormerPool)),
        }
    }
}
