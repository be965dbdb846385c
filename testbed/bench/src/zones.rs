//! Replicas as users run them: in three zones, and on network disks.
//!
//! The benchmark runs in a network namespace of its own, in which each packet on loopback waits. So every connection has the
//! round trip, also for its handshake. netem would be simpler, but test machines lack it. `strace` makes the replicas' syncs wait.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context as _, Result};
use nfq::{Queue, Verdict};
use quorate_testbed::latency::summary;
use quorate_testbed::process::output_of;

/// The time of a packet from one machine to another.
const ONE_WAY: Duration = Duration::from_millis(1);
/// What a network disk adds to each sync.
const SYNC: Duration = Duration::from_millis(2);
/// How often new packets are looked for while others wait. They have waited half of that when they are seen.
const POLL: Duration = Duration::from_micros(100);
/// Set in the environment of the program that runs inside the namespace.
const INSIDE_VARIABLE: &str = "QUORATE_BENCH_INSIDE";

/// Where replicas and nodes are.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Setting {
    /// Measure with 2 ms of round trip between all machines, and 2 ms more for each sync of a replica. It needs root.
    #[arg(long)]
    pub(crate) zones: bool,
}

impl Setting {
    /// Prepares the network, and describes the setting. With zones, this program first starts again in a namespace.
    pub(crate) fn enter(self) -> Result<String> {
        if !self.zones {
            return Ok("All on one machine, without delays.".to_owned());
        }
        if env::var_os(INSIDE_VARIABLE).is_none() {
            let mut again = Command::new("unshare");
            again.arg("--net").arg(env::current_exe()?).args(env::args_os().skip(1));
            return Err(again.env(INSIDE_VARIABLE, "1").exec()).context("cannot run unshare");
        }
        let mut queue = Queue::open().context("cannot open a queue of packets")?;
        queue.bind(0).context("cannot bind a queue of packets")?;
        queue.set_copy_range(0, 0)?;
        queue.set_queue_max_len(0, 65_535)?;
        // If it fails, no packet passes any more, and so the benchmark fails too.
        thread::Builder::new().name("zones".to_owned()).spawn(move || delay(queue))?;
        output_of(Command::new("ip").args(["link", "set", "lo", "up"]))?;
        output_of(Command::new("iptables").args(["-A", "OUTPUT", "-j", "NFQUEUE"]))?;
        Ok(format!(
            "Three zones: a round trip takes {:.2} ms, and a sync of a replica {} ms more.",
            round_trip_ms()?,
            SYNC.as_millis()
        ))
    }

    /// Makes a program in that folder that runs a replica's program on its disk.
    pub(crate) fn replica(self, program: &Path, folder: &Path) -> Result<PathBuf> {
        let path = folder.join(program.file_name().unwrap_or_default());
        if !self.zones {
            std::os::unix::fs::symlink(program, &path)?;
            return Ok(path);
        }
        // With -D, the program keeps this process id. With --seccomp-bpf, its other system calls are not stopped.
        let script = format!(
            "#!/bin/sh\nexec strace -D -f --seccomp-bpf -qq -o /dev/null -e signal=none -e trace=fsync,fdatasync \
             -e inject=fsync,fdatasync:delay_exit={} '{}' \"$@\"\n",
            SYNC.as_micros(),
            program.display()
        );
        fs::write(&path, script)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        Ok(path)
    }
}

/// Lets each packet pass after [`ONE_WAY`].
fn delay(mut queue: Queue) -> io::Result<()> {
    // Otherwise each pause would take 50 µs longer.
    rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1))?;
    let mut held = VecDeque::new();
    loop {
        queue.set_nonblocking(!held.is_empty());
        let is_drained = match queue.recv() {
            Ok(packet) => {
                held.push_back((Instant::now() + (ONE_WAY - POLL / 2), packet));
                false
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => true,
            Err(error) => return Err(error),
        };
        while let Some((_, mut packet)) = held.pop_front_if(|(due, _)| *due <= Instant::now()) {
            packet.set_verdict(Verdict::Accept);
            queue.verdict(packet)?;
        }
        if let Some((due, _)) = held.front().filter(|_| is_drained) {
            thread::sleep(due.saturating_duration_since(Instant::now()).min(POLL));
        }
    }
}

fn round_trip_ms() -> Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut ends = [TcpStream::connect(listener.local_addr()?)?, listener.accept()?.0];
    let mut times = Vec::new();
    for _ in 0..100 {
        let start = Instant::now();
        for from in [0, 1] {
            ends[from].write_all(&[0])?;
            ends[1 - from].read_exact(&mut [0])?;
        }
        times.push(start.elapsed());
    }
    Ok(summary(times).p50_ms)
}
