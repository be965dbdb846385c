//! The gRPC and HTTP interfaces of real replicas.

mod handovers;
mod health;
mod nodes;
mod requests;
