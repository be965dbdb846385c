//! The gRPC and HTTP interfaces of real replicas.

mod deleted_nodes;
mod handovers;
mod health;
mod nodes;
mod requests;
mod streams;
