//! What operators do every day, with the real `quoratectl` and real replicas.

mod backups;
mod changes;
mod claims;
mod diagnose;
mod find;
mod limits;
mod moves;
mod pools;
mod site;
mod takeover;
mod topology;
