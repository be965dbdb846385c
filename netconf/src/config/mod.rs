//! The network configuration on stdin, parsed into types. The rest of the plugin does not check it again.
//!
//! In reading order:
//! - [`Network`]: what every verb needs; [`servers`]: a network's own endpoints and certificates; [`flatfile`]: the
//!   node-wide defaults of whereabouts; [`settings`]: those of the plugin.
//! - [`addressing`]: what an ADD requests. [`slots`] has one entry for each address; [`whereabouts`] and
//!   [`hostlocal`] read the two ways to write a [`range`]; [`requested`]: addresses requested by name;
//!   `identity`: the name for which they wait; [`probe`]: whether the plugin asks the wire for them.
//! - `reserved`: gateways and other addresses that pods must not get.
//! - [`result_fields`]: routes, DNS and static addresses; [`prev_result`]: what CHECK and DEL bring back.
//! - [`remark`] and [`error`]: what is reported and what is refused; [`ignored_keys`]: keys without effect here.
//! - [`fields`]: reads JSON so that no key is overlooked, with [`spelling`], [`address`] and
//!   [`usable`].
//!
//! Keys of whereabouts and host-local that choose addresses are understood, so a network can be migrated by changing
//! its `type`; see [`addressing`].

pub mod address;
pub mod addressing;
mod among;
pub mod error;
pub mod fields;
pub mod flatfile;
pub mod hostlocal;
pub mod identity;
pub mod ignored_keys;
mod network;
mod pool_choice;
pub mod prev_result;
pub mod probe;
pub mod range;
pub mod remark;
pub mod requested;
mod reserved;
pub mod result_fields;
pub mod servers;
pub mod settings;
pub mod slots;
pub mod spelling;
pub mod usable;
pub(crate) mod vm;
pub mod whereabouts;

#[cfg(test)]
mod takes_effect;

pub use addressing::Addressing;
pub use error::Error;
pub use network::Network;
