//! Clusters with TLS: who is at the other end, and what each role may do.

mod certificates;
mod roles;

use anyhow::Result;
use quorate_client::{Client, Endpoint, Options};
use quorate_testbed::certificates::Files;

/// A client with these files and a connection of its own.
fn connect(endpoints: Vec<Endpoint>, files: &Files) -> Result<Client> {
    Ok(Client::new(Options { tls: Some(files.client()?), ..Options::new(endpoints) })?)
}
