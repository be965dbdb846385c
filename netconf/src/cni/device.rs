//! The name under which a device of DRANET is an interface.

use super::env::is_ifname;

/// The interface name of a device's attachment. It is stored with the attachment, so it must never change. DRANET's example
/// provider has the same names, so the attachments that it has made with Quorate stay the same ones.
pub fn ifname(device: &str) -> String {
    let short = [Some(device), device.strip_prefix("pci-")];
    match short.into_iter().flatten().find(|name| !name.is_empty() && is_ifname(name)) {
        Some(name) => name.to_owned(),
        None => {
            // FNV-1a with 32 bits.
            let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
            format!("dra{:08x}", device.bytes().fold(0x811c_9dc5, mix))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ifname;

    #[test]
    fn a_device_has_a_name_that_the_plugin_allows() {
        for (device, expected) in [
            ("eth1", "eth1"),
            ("pci-short", "pci-short"),
            ("pci-0000-8a-00-0", "0000-8a-00-0"),
            ("pci-10000-8a-00-0-vf12", "dra80fc6d99"),
            ("net-mfrggzdfmztwq2lk", "dra61acb298"),
            ("a/b", "dra3a8e75c1"),
        ] {
            assert_eq!(ifname(device), expected);
        }
    }
}
