//! Plans the move of ranges between whereabouts and Quorate, over data alone. The commands `import`, `takeover` and
//! `export-whereabouts` carry the plans out.
//!
//! - `scope`: the definitions and ranges that move together.
//! - `part`: where Quorate gives addresses while both plugins run.
//! - `owners`: who has an address, according to Kubernetes and to Quorate.
//! - `edit`: changes of definitions.
//! - `imports`: what an import writes; `export`: what whereabouts needs on the way back.

pub(crate) mod edit;
mod error;
pub(crate) mod export;
pub(crate) mod imports;
pub(crate) mod owners;
pub(crate) mod part;
pub(crate) mod scope;

pub(crate) use error::HandoverError;
