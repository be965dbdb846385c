//! Measures the time of a TLS handshake on both sides, over loopback, for different kinds of keys.
//!
//! `cargo run --release -p quorate-tls --example handshake`

#![allow(clippy::unwrap_used, reason = "an experiment: a panic is its end")]
#![allow(clippy::print_stdout, reason = "what it is for")]

use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use quorate_testbed::certificates::Authority;
use quorate_tls::{Client, Expect, Server};
use rustix::time::{ClockId, clock_gettime};

const ROUNDS: u32 = 2_000;

fn cpu() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

fn main() {
    for (name, algorithm) in
        [("ECDSA P-256", &rcgen::PKCS_ECDSA_P256_SHA256), ("Ed25519", &rcgen::PKCS_ED25519)]
    {
        let ca = Authority::with_keys(algorithm);
        let server = Server::new(ca.issue_named("quorate://peer/a").unwrap().source()).unwrap();
        let pem = ca.named("quorate://node/*").inline(&ca.pem);

        let started = cpu();
        for _ in 0..ROUNDS {
            Client::new(&pem).unwrap();
        }
        let loading = (cpu() - started) / ROUNDS;

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let accepting = std::thread::spawn(move || {
            listener.set_nonblocking(true).unwrap();
            runtime().block_on(async {
                let listener = tokio::net::TcpListener::from_std(listener).unwrap();
                let mut spent = Duration::ZERO;
                for _ in 0..ROUNDS {
                    let (tcp, _) = listener.accept().await.unwrap();
                    tcp.set_nodelay(true).unwrap();
                    let started = cpu();
                    let accepted = server.accept(tcp).await.unwrap();
                    spent += cpu() - started;
                    drop(accepted);
                }
                spent / ROUNDS
            })
        });
        let client = Client::new(&pem).unwrap();
        let (spent, mut took) = runtime().block_on(async {
            let (mut spent, mut took) = (Duration::ZERO, Vec::new());
            for _ in 0..ROUNDS {
                let tcp = TcpStream::connect(address).unwrap();
                tcp.set_nodelay(true).unwrap();
                tcp.set_nonblocking(true).unwrap();
                let tcp = tokio::net::TcpStream::from_std(tcp).unwrap();
                let (started, clock) = (cpu(), Instant::now());
                let stream = client.connect(tcp, Expect::Peer("a".into())).await.unwrap();
                spent += cpu() - started;
                took.push(clock.elapsed());
                drop(stream);
            }
            (spent / ROUNDS, took)
        });
        let accepted = accepting.join().unwrap();
        took.sort();
        println!(
            "{name}: client {spent:.0?} CPU, and {loading:.0?} to load its certificate; server \
             {accepted:.0?} CPU; median {:.0?} from connection to accepted",
            took[took.len() / 2]
        );
    }
}
