//! Clusters with TLS: who is at the other end, and what each role may do.

mod agents;
mod certificates;
mod enrolment;
mod revocation;
mod roles;
pub(crate) mod support;

use anyhow::Result;
use quorate_client::{Client, Endpoint, Options};
use quorate_testbed::certificates::Files;

/// A client with these files and a connection of its own.
pub(crate) fn connect(endpoints: Vec<Endpoint>, files: &Files) -> Result<Client> {
    Ok(Client::new(Options { tls: Some(files.client()?), ..Options::new(endpoints) })?)
}
