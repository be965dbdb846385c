//! Tests that faults cut, delay, drop, duplicate and reorder packets, and count them correctly. Each test sends
//! datagrams between hosts in network namespaces of its own. Needs root.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use quorate_jepsen::lab::held::Manner;
use quorate_jepsen::lab::link::{Link, Port};
use quorate_jepsen::lab::queue::Delay;
use quorate_jepsen::lab::rules::{Act, Rules};
use rustix::fd::AsFd;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// Set if the test already runs inside its namespaces.
const INSIDE_VARIABLE: &str = "QUORATE_NETWORK_FAULTS_INSIDE";

/// Creates three hosts on a bridge. IPv6 and periodic ARP are off, because their packets would be counted as well.
const HOSTS: &str = "
    mount -t tmpfs run /run
    ip link add br0 type bridge stp_state 0 forward_delay 0
    ip address add 10.77.0.254/24 dev br0
    ip link set br0 up
    for i in 0 1 2; do
        ip netns add host-$i
        ip netns exec host-$i sh -c 'echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6'
        ip link add v-q$i type veth peer name eth0 netns host-$i
        ip link set v-q$i master br0 up
        ip -n host-$i address add 10.77.0.$((i + 1))/24 dev eth0
        ip -n host-$i link set eth0 up
        ip netns exec host-$i sh -c 'echo 60 >/proc/sys/net/ipv4/neigh/eth0/delay_first_probe_time'
    done
";

/// If no datagram arrives for this long, all have arrived.
const QUIET: Duration = Duration::from_millis(700);
/// The first datagram may have to wait for a port of the bridge.
const MEETS: Duration = Duration::from_secs(10);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Runs a check with three hosts, in a new process that runs only this test inside new namespaces.
fn with_hosts(test: &str, check: impl AsyncFnOnce(Hosts)) {
    super::require_root();
    if std::env::var_os(INSIDE_VARIABLE).is_some() {
        let status = Command::new("sh").args(["-ec", HOSTS]).status().unwrap();
        assert!(status.success());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(check(Hosts::open()));
    } else {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--net"]).arg(std::env::current_exe().unwrap());
        command.args(["--ignored", "--exact", &format!("as_root::network_faults::{test}")]);
        let output = command.env(INSIDE_VARIABLE, "1").stderr(Stdio::inherit()).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        // With a wrong name it would run no test, and succeed.
        assert!(output.status.success() && printed.contains(" 1 passed;"), "{printed}");
    }
}

/// One socket on each host, and one on the bridge.
struct Hosts {
    sockets: Vec<UdpSocket>,
}

/// Index of the bridge's socket.
const BRIDGE: usize = 3;

fn address(host: usize) -> Ipv4Addr {
    let last = if host == BRIDGE { 254 } else { u8::try_from(host).unwrap() + 1 };
    Ipv4Addr::new(10, 77, 0, last)
}

fn link(from: usize, to: usize) -> Link {
    let port = |host: usize| Port {
        host: format!("host-{host}"),
        interface: format!("v-q{host}"),
        address: address(host),
    };
    Link { from: port(from), to: port(to) }
}

/// Number and travel time of each datagram, in order of arrival.
type Arrived = Vec<(usize, Duration)>;

impl Hosts {
    fn open() -> Hosts {
        let open = |host: usize| {
            let socket = thread::spawn(move || {
                if host != BRIDGE {
                    let netns = File::open(format!("/run/netns/host-{host}")).unwrap();
                    let network = Some(LinkNameSpaceType::Network);
                    move_into_link_name_space(netns.as_fd(), network).unwrap();
                }
                UdpSocket::bind((address(host), 7_600)).unwrap()
            });
            let socket = socket.join().unwrap();
            socket.set_read_timeout(Some(MEETS)).unwrap();
            socket
        };
        let hosts = Hosts { sockets: (0..=BRIDGE).map(open).collect() };
        // Fills the ARP caches.
        for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (BRIDGE, 1), (1, BRIDGE)] {
            hosts.exchange(from, to);
        }
        for socket in &hosts.sockets {
            socket.set_read_timeout(Some(QUIET)).unwrap();
        }
        hosts
    }

    /// Sends one datagram and waits for it.
    fn exchange(&self, from: usize, to: usize) {
        self.sockets[from].send_to(&[], (address(to), 7_600)).unwrap();
        assert_eq!(self.sockets[to].recv(&mut [0]).unwrap(), 0);
    }

    /// Sends numbered datagrams and returns those that arrive.
    fn send(&self, from: usize, to: usize, count: usize, every: Duration) -> Arrived {
        let (sender, receiver) = (&self.sockets[from], &self.sockets[to]);
        thread::scope(|scope| {
            let sent = scope.spawn(move || {
                let send = |number: usize| {
                    thread::sleep(every);
                    let now = Instant::now();
                    let bytes = number.to_be_bytes();
                    sender.send_to(&bytes, (address(to), 7_600)).unwrap();
                    now
                };
                (0..count).map(send).collect::<Vec<Instant>>()
            });
            let mut came = Vec::new();
            let mut bytes = [0; size_of::<usize>()];
            while receiver.recv(&mut bytes).is_ok() {
                came.push((usize::from_be_bytes(bytes), Instant::now()));
            }
            let sent = sent.join().unwrap();
            came.into_iter().map(|(number, at)| (number, at - sent[number])).collect()
        })
    }

    /// Sends 20 datagrams and returns how many arrive.
    fn arrive(&self, from: usize, to: usize) -> usize {
        self.send(from, to, 20, Duration::ZERO).len()
    }
}

/// The number of packets, if only one link was counted.
fn only(counted: &[(Link, u64)]) -> usize {
    assert_eq!(counted.len(), 1);
    usize::try_from(counted[0].1).unwrap()
}

/// Number of datagrams that arrived after a later one.
fn late(arrived: &Arrived) -> usize {
    let mut newest = 0;
    let late = |(number, _): &&(usize, Duration)| {
        newest = newest.max(*number);
        *number < newest
    };
    arrived.iter().filter(late).count()
}

#[test]
#[ignore = "needs root"]
fn a_cut_has_one_direction_excludes_the_bridge_and_counts_packets() {
    let test = "a_cut_has_one_direction_excludes_the_bridge_and_counts_packets";
    with_hosts(test, async |hosts| {
        let cut = Rules::begin(vec![link(0, 1)], Act::Drop).await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 0);
        assert_eq!(hosts.arrive(1, 0), 20);
        assert_eq!(hosts.arrive(0, 2), 20);
        assert_eq!(hosts.arrive(BRIDGE, 1), 20);
        cut.lift().await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 20);
        cut.apply().await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 0);
        // ARP packets are dropped and counted as well.
        assert!(only(&cut.end().await.unwrap()) >= 40);
        assert_eq!(hosts.arrive(0, 1), 20);
    });
}

#[test]
#[ignore = "needs root"]
fn overlapping_cuts_count_separately() {
    with_hosts("overlapping_cuts_count_separately", async |hosts| {
        let one = Rules::begin(vec![link(0, 1)], Act::Drop).await.unwrap();
        let both = Rules::begin(vec![link(0, 1), link(0, 2)], Act::Drop).await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 0);
        assert!(only(&one.end().await.unwrap()) >= 20);
        assert_eq!(hosts.arrive(0, 1), 0);
        assert_eq!(hosts.arrive(0, 2), 0);
        let counted = both.end().await.unwrap();
        assert!(counted[0].1 >= 40 && counted[1].1 >= 20, "{counted:?}");
        assert_eq!(hosts.arrive(0, 1), 20);
    });
}

#[test]
#[ignore = "needs root"]
fn lost_packets_are_counted() {
    with_hosts("lost_packets_are_counted", async |hosts| {
        let lossy = Rules::begin(vec![link(0, 1)], Act::DropSome(300)).await.unwrap();
        let arrived = hosts.send(0, 1, 500, ms(1)).len();
        let lost = only(&lossy.end().await.unwrap());
        assert_eq!(arrived + lost, 500);
        assert!((75..225).contains(&lost), "{lost}");
    });
}

#[test]
#[ignore = "needs root"]
fn copies_are_delivered_and_counted_until_the_link_is_cut() {
    with_hosts("copies_are_delivered_and_counted_until_the_link_is_cut", async |hosts| {
        let copying = Rules::begin(vec![link(0, 1)], Act::Copy(300)).await.unwrap();
        let mut times: BTreeMap<usize, usize> = BTreeMap::new();
        for (number, _) in hosts.send(0, 1, 500, ms(1)) {
            *times.entry(number).or_default() += 1;
        }
        assert_eq!(hosts.arrive(2, 1), 20);
        let cut = Rules::begin(vec![link(0, 1)], Act::Drop).await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 0);
        cut.end().await.unwrap();
        let copied = only(&copying.end().await.unwrap());
        assert_eq!(times.len(), 500);
        assert_eq!(times.values().filter(|times| **times == 2).count(), copied);
        assert!(times.values().all(|times| *times <= 2));
        assert!((75..225).contains(&copied), "{copied}");
    });
}

#[test]
#[ignore = "needs root"]
fn a_slow_link_delays_each_packet_and_keeps_their_order() {
    with_hosts("a_slow_link_delays_each_packet_and_keeps_their_order", async |hosts| {
        let slow = Delay::begin(&[link(0, 1)], Manner::All(ms(40), ms(80)), 1).await.unwrap();
        let arrived = hosts.send(0, 1, 100, ms(2));
        let back = hosts.send(1, 0, 100, ms(2));
        let counts = slow.end().await.unwrap();
        assert_eq!((arrived.len(), late(&arrived)), (100, 0));
        assert!(arrived.iter().all(|(_, took)| *took >= ms(40)), "{arrived:?}");
        assert!(back.iter().any(|(_, took)| *took < ms(40)), "{back:?}");
        assert_eq!((counts.seen, counts.held, counts.overtaken), (100, 100, 0));
        let after = hosts.send(0, 1, 100, ms(2));
        assert!(after.iter().any(|(_, took)| *took < ms(40)), "{after:?}");
    });
}

#[test]
#[ignore = "needs root"]
fn a_reordering_link_loses_no_packet() {
    with_hosts("a_reordering_link_loses_no_packet", async |hosts| {
        let manner = Manner::Some(300, ms(20), ms(60));
        let reordering = Delay::begin(&[link(0, 1)], manner, 1).await.unwrap();
        let arrived = hosts.send(0, 1, 300, ms(2));
        let counts = reordering.end().await.unwrap();
        assert_eq!((arrived.len(), counts.seen), (300, 300));
        assert!((30..150).contains(&counts.held), "{counts:?}");
        assert!(late(&arrived) > 20 && counts.overtaken > 20, "{counts:?} {arrived:?}");
    });
}

#[test]
#[ignore = "needs root"]
fn two_faults_hold_packets_of_one_link_and_a_third_drops_them() {
    with_hosts("two_faults_hold_packets_of_one_link_and_a_third_drops_them", async |hosts| {
        let slow = Delay::begin(&[link(0, 1)], Manner::All(ms(30), ms(40)), 1).await.unwrap();
        let slower = Delay::begin(&[link(0, 1)], Manner::All(ms(50), ms(60)), 2).await.unwrap();
        let arrived = hosts.send(0, 1, 50, ms(2));
        assert_eq!(arrived.len(), 50);
        assert!(arrived.iter().all(|(_, took)| *took >= ms(80)), "{arrived:?}");
        let cut = Rules::begin(vec![link(0, 1)], Act::Drop).await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 0);
        assert!(only(&cut.end().await.unwrap()) >= 20);
        assert_eq!(slower.end().await.unwrap().held, 70);
        assert_eq!(slow.end().await.unwrap().held, 70);
    });
}

#[test]
#[ignore = "needs root"]
fn packets_still_held_at_the_end_are_delivered() {
    with_hosts("packets_still_held_at_the_end_are_delivered", async |hosts| {
        let hour = Duration::from_secs(3_600);
        let slow = Delay::begin(&[link(0, 1)], Manner::All(hour, hour), 1).await.unwrap();
        assert_eq!(hosts.arrive(0, 1), 0);
        assert_eq!(slow.end().await.unwrap().held, 20);
        assert_eq!(hosts.arrive(0, 1), 40);
    });
}
