//! Devices that answer no probe, and that only a pool or a network keeps from pods: also after the pool is deleted or lost.

use std::net::IpAddr;

use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_state::State;
use serde_json::json;

use super::{OUTLIVED, POOL_LOST, ROUTER_REFUSED, SILENT, SkippedNode, create_pool};
use crate::cluster::operator::{GaveUp, PATIENCE, timed};
use crate::event::RunEvent;

/// The network of a pool that is newer than the backup.
const NEWER: &str = "10.95.0.0/24";

impl SkippedNode {
    /// Creates a pool that excludes devices, and starts a pod in its range. Returns whether that runs.
    pub(super) async fn use_newer_pool(&mut self) -> bool {
        // Below version 5, a range gets what its pool excludes.
        if !self.cluster.leader_knows(State::has_version_5)
            || create_pool(&self.cluster, "newer", NEWER, &["10.95.0.0/30"]).await.is_err()
        {
            return false;
        }
        self.try_pod(90, json!({"space": SILENT, "range": NEWER, "probe": true})).await;
        self.newest_address().is_some()
    }

    /// The restore has lost that pool, but its range must not assign what it has excluded.
    pub(super) async fn use_lost_pool(&mut self) {
        if self.uses_newer_pool && self.cluster.leader_knows(State::has_version_5) {
            (1..4).for_each(|last| self.add_silent_device(&format!("10.95.0.{last}")));
            // Only the last two addresses are not excluded, and the first pod has one of them.
            let ipam = json!({"space": SILENT, "range": "10.95.0.1-10.95.0.5/24", "probe": true});
            self.try_pod(91, ipam.clone()).await;
            if self.newest_address().is_none() {
                self.cluster.record_step(POOL_LOST);
            }
            self.try_pod(92, ipam).await;
        }
    }

    /// That of the last pod that the second node has tried.
    fn newest_address(&self) -> Option<IpAddr> {
        self.rivals.last()?.address
    }

    /// A pool with a router, a printer and a name server is deleted, but networks still name it and its range.
    pub(super) async fn outlive_a_pool(&mut self) -> Result<(), GaveUp> {
        let cluster = self.cluster.clone();
        if !cluster.leader_knows(State::has_version_5) {
            return Ok(());
        }
        let (space, name, cidr) = (SILENT.to_owned(), "former".to_owned(), "10.97.0.0/24");
        let devices = [1, 2, 3, 4].map(|last| format!("10.97.0.{last}"));
        let [router, printer, name_server, name_server_of_pool] = devices.clone();
        let spec = v1::PoolSpec {
            space: space.clone(),
            name: name.clone(),
            cidr: cidr.into(),
            gateway: router,
            exclude: vec![printer],
            dns: Some(v1::Dns { nameservers: vec![name_server_of_pool], ..Default::default() }),
            ..Default::default()
        };
        let create_and_delete = async |wire| {
            let mut admin = AdminClient::new(wire);
            admin
                .create_pool(timed(v1::CreatePoolRequest { spec: Some(spec.clone()) }, PATIENCE))
                .await?;
            let request = v1::DeletePoolRequest { space: space.clone(), name: name.clone() };
            admin.delete_pool(timed(request, PATIENCE)).await
        };
        cluster.repeat("delete a pool", create_and_delete).await?;
        devices.iter().for_each(|it| self.add_silent_device(it));
        let dns = json!({"nameservers": [name_server]});
        // Only the last address is free, so the second pod must get none.
        let range = "10.97.0.1-10.97.0.5/24";
        for at in [70, 71] {
            self.try_pod(at, json!({"space": SILENT, "range": range, "dns": dns, "probe": true}))
                .await;
        }
        self.try_pod(
            72,
            json!({"space": SILENT, "pools": [[name, cidr]], "dns": dns, "probe": true}),
        )
        .await;
        if self.newest_address().is_some() {
            cluster.record_step(OUTLIVED);
        }
        Ok(())
    }

    /// A network excludes devices from the pool that it names. Then it gains a router whose address one of its pods has.
    pub(super) async fn keep_back_from_a_pool(&mut self) -> Result<(), GaveUp> {
        if !self.cluster.leader_knows(State::has_version_5) {
            return Ok(());
        }
        create_pool(&self.cluster, "lab", "10.96.0.0/29", &[]).await?;
        let devices = [1, 2, 3, 5].map(|last| format!("10.96.0.{last}"));
        devices.iter().for_each(|it| self.add_silent_device(it));
        let ipam = json!({"space": SILENT, "pools": ["lab"], "exclude": devices, "probe": true});
        self.try_pod(80, ipam.clone()).await;
        if let Some(taken) = self.newest_address() {
            let mut routed = ipam.clone();
            routed["routes"] = json!([{"dst": "0.0.0.0/0", "gw": taken.to_string()}]);
            self.try_pod(81, routed).await;
            match self.newest_address() {
                // That pod takes the address for its router's.
                Some(_) => self.add_silent_device(&taken.to_string()),
                None => self.cluster.record_step(ROUTER_REFUSED),
            }
        }
        // Only two addresses are not excluded, so one of these pods must get none.
        for at in [82, 83] {
            self.try_pod(at, ipam.clone()).await;
        }
        self.widen_a_range().await
    }

    /// A range is wider than the pool that excludes the devices.
    async fn widen_a_range(&mut self) -> Result<(), GaveUp> {
        create_pool(&self.cluster, "narrow", "10.94.0.0/24", &["10.94.0.0/30"]).await?;
        (1..4).for_each(|last| self.add_silent_device(&format!("10.94.0.{last}")));
        // Only the last address is free, so the second pod must get none.
        let ipam = json!({"space": SILENT, "range": "10.94.0.1-10.94.0.4/23", "probe": true});
        for at in [84, 85] {
            self.try_pod(at, ipam.clone()).await;
        }
        Ok(())
    }

    /// Tells the judge of a device that answers no probe.
    fn add_silent_device(&self, address: &str) {
        let pod = format!("the device at {address}");
        self.cluster.record(RunEvent::PodUses { pod, address: Some(address.to_owned()) });
    }
}
