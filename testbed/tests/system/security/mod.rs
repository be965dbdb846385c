//! Clusters with TLS: who is at the other end, and what each role may do.

mod certificates;
mod roles;
