//! MAC addresses.

use std::fmt;
use std::str::FromStr;

/// The MAC address of an Ethernet interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mac(pub [u8; 6]);

/// A text that is not a MAC address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidMac;

impl fmt::Display for InvalidMac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a MAC address such as 02:00:5e:10:00:01")
    }
}

impl std::error::Error for InvalidMac {}

impl fmt::Display for Mac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first, rest @ ..] = self.0;
        write!(f, "{first:02x}")?;
        rest.iter().try_for_each(|byte| write!(f, ":{byte:02x}"))
    }
}

/// Also reads the forms that switches print, such as `0200.5e10.0001` and `02-00-5E-10-00-01`.
impl FromStr for Mac {
    type Err = InvalidMac;

    fn from_str(text: &str) -> Result<Mac, InvalidMac> {
        let groups = Vec::from_iter(text.trim().split([':', '-', '.', ' ']));
        // `arp` leaves out leading zeros on some systems.
        let width = if groups.len() == 6 { 2 } else { 0 };
        let padded = Vec::from_iter(groups.iter().map(|group| format!("{group:0>width$}")));
        // An IPv4 address can have twelve digits too.
        if groups.contains(&"") || padded.iter().any(|group| group.len() % 2 == 1) {
            return Err(InvalidMac);
        }
        let mut digits =
            padded.iter().flat_map(|group| group.chars()).map(|digit| digit.to_digit(16));
        let mut bytes = [0; 6];
        for byte in &mut bytes {
            let (high, low) =
                digits.next().flatten().zip(digits.next().flatten()).ok_or(InvalidMac)?;
            *byte = u8::try_from(high << 4 | low).or(Err(InvalidMac))?;
        }
        digits.next().map_or(Ok(Mac(bytes)), |_more| Err(InvalidMac))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_forms_are_read_and_nothing_else() {
        for text in [
            "02:00:5e:10:00:01",
            " 02-00-5E-10-00-01\n",
            "0200.5e10.0001",
            "02005e100001",
            "2:0:5e:10:0:1",
            "02 00 5e 10 00 01",
        ] {
            assert_eq!(text.parse::<Mac>().unwrap().to_string(), "02:00:5e:10:00:01");
        }
        for text in [
            "",
            "02:00:5e:10:00",
            "02:00:5e:10:00:01:02",
            "192.168.100.200",
            "02:00:5e:10:00:0g",
            "é2:00:5e:10:00:01",
        ] {
            assert_eq!(text.parse::<Mac>(), Err(InvalidMac), "{text}");
        }
    }
}
