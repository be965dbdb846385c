//! Checks that hosts, disks, clocks and a cluster on them work on this machine. It runs in the namespaces of a run.

use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1::{CreatePoolRequest, PoolSpec};
use quorate_testbed::allocated;
use quorate_testbed::certificates::replace;
use quorate_testbed::requests;

use super::disk::Disk;
use super::host::Host;
use super::tool;
use super::world::{Stage, World};
use crate::ending::Incidents;
use crate::plan::Plan;

const CALL: Duration = Duration::from_secs(10);
const POOL: &str = "blue";

/// Runs all checks, and writes a line for each to `out`. Then, if `hold` is set, waits for the end of its input.
///
/// # Errors
/// A check failed.
pub async fn run(logs: &Path, hold: bool, out: &mut impl Write) -> Result<()> {
    let mut disk = Disk::create("scratch", 32 << 20)?;
    power(&mut disk).context("a power cut")?;
    writeln!(out, "power: ok")?;
    full(&disk).context("a full disk")?;
    writeln!(out, "full: ok")?;

    let plan = Plan { replicas: 3, ..Plan::default() };
    let mut world = World::create(&plan, logs.to_owned(), true, Incidents::default()).await?;
    hosts(&world.stage).context("hosts")?;
    writeln!(out, "hosts: ok")?;
    clock(&world.stage.clients[1]).context("a wall clock")?;
    writeln!(out, "clock: ok")?;
    cluster(&mut world).await.context("a cluster")?;
    writeln!(out, "cluster: ok")?;
    for namespace in ["pid", "mnt", "net"] {
        let link = std::fs::read_link(format!("/proc/self/ns/{namespace}"))?;
        writeln!(out, "namespace {}", link.display())?;
    }
    for disk in world.disks.iter().chain([&disk]) {
        let device = disk.device()?.display().to_string();
        let inode = tool::run("losetup", ["--noheadings", "--output", "BACK-INO", &device])?;
        writeln!(out, "image {device} {}", inode.trim())?;
    }
    writeln!(out, "ready")?;
    out.flush()?;
    if hold {
        std::io::stdin().read_to_end(&mut Vec::new())?;
    }
    Ok(())
}

/// After a power cut, exactly the synced data is there.
fn power(disk: &mut Disk) -> Result<()> {
    let path = |name: &str| disk.mounted_at().join(name);
    let (kept, grown, lost) = (path("kept"), path("grown"), path("lost"));
    for file in [&kept, &grown] {
        let mut file = File::create(file)?;
        file.write_all(b"synced")?;
        file.sync_all()?;
    }
    File::open(disk.mounted_at())?.sync_all()?;
    std::fs::write(&lost, "never synced")?;
    File::options().append(true).open(&grown)?.write_all(b" and more")?;

    disk.cut_power()?;
    ensure!(std::fs::write(&kept, "too late").is_err(), "the disk can be written without power");
    disk.mount_again()?;
    for file in [&kept, &grown] {
        let is = std::fs::read_to_string(file)?;
        ensure!(is == "synced", "{} contains {is:?}", file.display());
    }
    ensure!(!lost.exists(), "data that was never synced is still there");
    Ok(())
}

fn full(disk: &Disk) -> Result<()> {
    let write = |bytes: usize| -> std::io::Result<()> {
        let mut file = File::create(disk.mounted_at().join("more"))?;
        file.write_all(&vec![1; bytes])?;
        file.sync_all()
    };
    write(1 << 20).context("with free space")?;
    disk.fill(1 << 20)?;
    let left = disk.available()?;
    ensure!(left <= 1 << 20, "{left} bytes are left");
    disk.fill(0)?;
    let error = write(2 << 20).err().context("it accepts more than fits")?;
    ensure!(error.kind() == std::io::ErrorKind::StorageFull, "the error is {error}");
    disk.free()?;
    write(1 << 20).context("with free space again")
}

/// Each host reaches all others, and this program reaches all of them.
fn hosts(stage: &Stage) -> Result<()> {
    let all: Vec<&Host> = stage.replicas.iter().chain(&stage.clients).collect();
    for to in &all {
        let address = to.address().to_string();
        let ping = ["-n", "-c", "1", "-W", "2", &address];
        tool::run("ping", ping).with_context(|| format!("to {}", to.name()))?;
        for from in &all {
            let mut command = from.command(Path::new("ping"));
            command.args(ping);
            tool::finish(command)
                .with_context(|| format!("from {} to {}", from.name(), to.name()))?;
        }
    }
    Ok(())
}

/// The wall clock of a host can be changed.
fn clock(host: &Host) -> Result<()> {
    let seconds = || -> Result<u64> {
        let mut date = host.command(Path::new("date"));
        date.arg("+%s");
        Ok(tool::finish(date)?.trim().parse()?)
    };
    let file = host.clock_file().context("it has no clock file")?;
    let before = seconds()?;
    replace(&file, "+86400\n")?;
    let moved = seconds()? - before;
    replace(&file, "+0\n")?;
    ensure!((86_400..86_460).contains(&moved), "it changed by {moved} s");
    Ok(())
}

/// An address that a client has allocated is still there after a power cut of all replicas.
async fn cluster(world: &mut World) -> Result<()> {
    let spec =
        PoolSpec { name: POOL.to_owned(), cidr: "10.20.0.0/24".to_owned(), ..PoolSpec::default() };
    world.cluster.client().create_pool(CreatePoolRequest { spec: Some(spec) }, CALL).await?;
    let stage = world.stage.clone();
    let address = world.stage.clients[0].run(async move || allocate(&stage).await).await?;

    for disk in &world.disks {
        disk.cut_power()?;
    }
    for i in 0..world.cluster.size() {
        world.cluster.kill(i)?;
        world.disks[i].mount_again()?;
        world.start(i).await?;
    }
    world.cluster.agreement().await?;
    let left = allocated::addresses(world.cluster.client()).await?;
    let left: Vec<String> = left.into_iter().map(|info| info.address).collect();
    ensure!(
        left == [address.clone()],
        "{address} was acknowledged, and these are allocated: {left:?}"
    );
    Ok(())
}

/// Allocates an address. It must be called on a host for clients.
async fn allocate(stage: &Stage) -> Result<String> {
    let attachment = requests::attachment("node-1", POOL, "c1");
    let request = requests::allocate(&attachment, POOL);
    let response = stage.client()?.allocate(request, CALL).await?;
    let allocation = response.allocation.context("an answer without an allocation")?;
    let address = allocation.addresses.first().context("no address")?;
    let (address, _) = address.cidr.split_once('/').context("no prefix")?;
    Ok(address.to_owned())
}
