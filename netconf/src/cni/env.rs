//! Reads the `CNI_*` environment variables, which the runtime sets.

use std::ffi::OsString;

use quorate_proto::limits::MAX_NAME_BYTES;

use super::error::{Code, Failure};

/// The requested operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "UPPERCASE")]
pub enum Verb {
    /// Assign addresses to an attachment.
    Add,
    /// Release the addresses of an attachment.
    Del,
    /// Check that an attachment still has its addresses.
    Check,
    /// Release attachments that are missing in the runtime's list.
    Gc,
    /// Report whether the node could serve an ADD.
    Status,
    /// List the supported CNI versions.
    Version,
}

impl Verb {
    /// Its name in `CNI_COMMAND`.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The variable for [`Env::boot_ns`].
pub const BOOT_NS: &str = "QUORATE_BOOT_NS";

/// The environment of one run. Variables that the verb does not use are empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Env {
    /// `CNI_COMMAND`.
    pub verb: Verb,
    /// `CNI_CONTAINERID`.
    pub container_id: String,
    /// `CNI_NETNS`.
    pub netns: String,
    /// `CNI_IFNAME`.
    pub ifname: String,
    /// `CNI_ARGS`. Not parsed here, because a DEL must not fail because of it.
    pub args: String,
    /// `CNI_NETNS_OVERRIDE`: whether `CNI_NETNS` may be the plugin's own namespace.
    pub netns_override: bool,
    /// Trace context, sent to the cluster.
    pub trace: Trace,
    /// The boot clock in nanoseconds when the agent started this run for a claim. Runtimes do not set it.
    pub boot_ns: Option<u64>,
}

/// W3C trace context from the runtime. Malformed values are ignored, because they must not be sent in a header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// `TRACEPARENT`.
    pub parent: Option<String>,
    /// `TRACESTATE`, which is only valid with `TRACEPARENT`.
    pub state: Option<String>,
    /// `BAGGAGE`.
    pub baggage: Option<String>,
}

impl Trace {
    fn read(get: impl Fn(&str) -> Option<OsString>) -> Trace {
        let text = |name: &str, limit: usize| {
            let text = get(name)?.into_string().ok()?;
            let fits = !text.is_empty()
                && text.len() <= limit
                && text.bytes().all(|b| (0x20..0x7f).contains(&b));
            fits.then_some(text)
        };
        let parent = text("TRACEPARENT", MAX_PARENT_BYTES).filter(|text| is_parent(text));
        let state = text("TRACESTATE", MAX_STATE_BYTES).filter(|_| parent.is_some());
        Trace { state, parent, baggage: text("BAGGAGE", MAX_BAGGAGE_BYTES) }
    }
}

/// Why the environment is invalid. All of these have the specification's code 4.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// `CNI_COMMAND` is not one of the six verbs.
    #[error("unknown CNI_COMMAND: {0}; use ADD, DEL, CHECK, GC, STATUS or VERSION")]
    UnknownCommand(String),
    /// Required variables are missing. The text is that of the reference library.
    #[error("required env variables [{0}] missing")]
    Missing(String),
    /// A variable is not UTF-8.
    #[error("{0} is not valid UTF-8")]
    NotUnicode(&'static str),
    /// A variable is too long.
    #[error("{name} is longer than {limit} bytes")]
    TooLong {
        /// Name of the variable.
        name: &'static str,
        /// Most bytes.
        limit: usize,
    },
    /// The container id has characters that the specification does not allow.
    #[error("invalid characters in CNI_CONTAINERID: it must match [a-zA-Z0-9][a-zA-Z0-9_.-]*")]
    ContainerId(String),
    /// Linux does not allow this interface name.
    #[error("invalid CNI_IFNAME {0:?}: at most 15 characters, no blank, / or :, not . or ..")]
    Ifname(String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let details = match &error {
            Error::ContainerId(id) => id.clone(),
            _ => String::new(),
        };
        Failure::new(Code::Environment, error.to_string()).with_details(details)
    }
}

/// Most bytes of a variable. `CNI_ARGS` of Multus are much shorter.
const MAX_VARIABLE_BYTES: usize = 64 << 10;
/// Most bytes of `TRACEPARENT`. The current version has 55.
const MAX_PARENT_BYTES: usize = 256;
/// Most bytes of `TRACESTATE` (W3C Trace Context, 3.3.1.5, asks for at least 512).
const MAX_STATE_BYTES: usize = 512;
/// Most bytes of `BAGGAGE` (W3C Baggage, 3.3.2).
const MAX_BAGGAGE_BYTES: usize = 8192;

impl Env {
    /// Whether the agent has started this run for a claim.
    pub fn is_from_agent(&self) -> bool {
        self.boot_ns.is_some()
    }

    /// Reads the environment through `get`. `Ok(None)` if there is no `CNI_COMMAND`, because a person runs the
    /// plugin.
    ///
    /// # Errors
    /// If a variable is missing or invalid.
    pub fn read(get: impl Fn(&str) -> Option<OsString>) -> Result<Option<Env>, Error> {
        let text = |name: &'static str| -> Result<String, Error> {
            let value = get(name).unwrap_or_default();
            if value.len() > MAX_VARIABLE_BYTES {
                return Err(Error::TooLong { name, limit: MAX_VARIABLE_BYTES });
            }
            value.into_string().map_err(|_bytes| Error::NotUnicode(name))
        };
        let command = text("CNI_COMMAND")?;
        if command.is_empty() {
            return Ok(None);
        }
        let unknown = |_| Error::UnknownCommand(command.chars().take(64).collect());
        let verb: Verb = command.parse().map_err(unknown)?;
        if verb == Verb::Version {
            return Ok(Some(Env::of(verb)));
        }
        // A DEL needs none of these, and must not fail because of them.
        let optional = |name| match text(name) {
            Err(_invalid) if verb == Verb::Del => Ok(String::new()),
            other => other,
        };
        let netns_override = optional("CNI_NETNS_OVERRIDE")?;
        let env = Env {
            verb,
            container_id: text("CNI_CONTAINERID")?,
            netns: optional("CNI_NETNS")?,
            ifname: text("CNI_IFNAME")?,
            args: optional("CNI_ARGS")?,
            netns_override: netns_override == "1" || netns_override.eq_ignore_ascii_case("true"),
            trace: Trace::read(&get),
            boot_ns: get(BOOT_NS).and_then(|ns| ns.to_str()?.parse().ok()),
        };
        env.require(!optional("CNI_PATH")?.is_empty())?;
        env.validate()?;
        Ok(Some(env))
    }

    fn of(verb: Verb) -> Env {
        Env {
            verb,
            container_id: String::new(),
            netns: String::new(),
            ifname: String::new(),
            args: String::new(),
            netns_override: false,
            trace: Trace::default(),
            boot_ns: None,
        }
    }

    /// Checks for required variables. `CNI_PATH` is only required for GC, as in the specification.
    fn require(&self, path: bool) -> Result<(), Error> {
        let attachment = matches!(self.verb, Verb::Add | Verb::Del | Verb::Check);
        let netns = matches!(self.verb, Verb::Add | Verb::Check);
        let missing: Vec<&str> = [
            ("CNI_CONTAINERID", attachment, !self.container_id.is_empty()),
            ("CNI_NETNS", netns, !self.netns.is_empty()),
            ("CNI_IFNAME", attachment, !self.ifname.is_empty()),
            ("CNI_PATH", self.verb == Verb::Gc, path),
        ]
        .into_iter()
        .filter_map(|(name, needed, there)| (needed && !there).then_some(name))
        .collect();
        if missing.is_empty() { Ok(()) } else { Err(Error::Missing(missing.join(","))) }
    }

    fn validate(&self) -> Result<(), Error> {
        if self.container_id.len() > MAX_NAME_BYTES {
            return Err(Error::TooLong { name: "CNI_CONTAINERID", limit: MAX_NAME_BYTES });
        }
        if !self.container_id.is_empty() && !is_identifier(&self.container_id) {
            return Err(Error::ContainerId(self.container_id.clone()));
        }
        if !self.ifname.is_empty() && !is_ifname(&self.ifname) {
            return Err(Error::Ifname(self.ifname.chars().take(64).collect()));
        }
        Ok(())
    }
}

/// Whether a container id or network name is valid: `[a-zA-Z0-9][a-zA-Z0-9_.-]*`.
pub fn is_identifier(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_.-".contains(&b))
}

/// Whether Linux allows this interface name. An empty one passes.
pub fn is_ifname(text: &str) -> bool {
    text.len() <= 15
        && text != "."
        && text != ".."
        && !text.contains(|c: char| c == '/' || c == ':' || c.is_whitespace() || c.is_control())
}

/// Whether it reads `VERSION-TRACE-SPAN-FLAGS` in lower-case hexadecimal digits (W3C Trace Context, 3.2). Later
/// versions may append more.
fn is_parent(text: &str) -> bool {
    fn hex(part: Option<&str>, length: usize) -> Option<&str> {
        let is_hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        part.filter(|part| part.len() == length && part.bytes().all(is_hex))
    }
    let nonzero = |part: &&str| part.bytes().any(|b| b != b'0');
    let mut parts = text.split('-');
    let version = hex(parts.next(), 2).filter(|version| *version != "ff");
    let trace = hex(parts.next(), 32).filter(nonzero);
    let span = hex(parts.next(), 16).filter(nonzero);
    let flags = hex(parts.next(), 2);
    let ended = version.is_some_and(|version| version != "00" || parts.next().is_none());
    trace.is_some() && span.is_some() && flags.is_some() && ended
}

#[cfg(test)]
mod tests {
    use super::{Env, Error, OsString, Trace, Verb};

    fn read(variables: &[(&str, &str)]) -> Result<Option<Env>, Error> {
        Env::read(|name| {
            let found = variables.iter().find(|(key, _)| *key == name)?;
            Some(OsString::from(found.1))
        })
    }

    #[test]
    fn missing_variables_are_all_named() {
        let missing = |verb: &str| match read(&[("CNI_COMMAND", verb)]) {
            Err(Error::Missing(names)) => names,
            other => panic!("{verb}: {other:?}"),
        };
        assert_eq!(missing("ADD"), "CNI_CONTAINERID,CNI_NETNS,CNI_IFNAME");
        assert_eq!(missing("CHECK"), "CNI_CONTAINERID,CNI_NETNS,CNI_IFNAME");
        assert_eq!(missing("DEL"), "CNI_CONTAINERID,CNI_IFNAME");
        assert_eq!(missing("GC"), "CNI_PATH");
        assert!(read(&[("CNI_COMMAND", "STATUS")]).is_ok());
        assert_eq!(read(&[]), Ok(None));
        assert_eq!(read(&[("CNI_COMMAND", "FOO")]), Err(Error::UnknownCommand("FOO".into())));
        assert_eq!(read(&[("CNI_COMMAND", "add")]), Err(Error::UnknownCommand("add".into())));
    }

    #[test]
    fn a_del_ignores_variables_that_it_does_not_need() {
        use std::os::unix::ffi::OsStringExt as _;
        let read = |verb: &str, odd: &str| {
            Env::read(|name| match name {
                _ if name == odd => Some(OsString::from_vec(vec![b'K', b'=', 0xff])),
                "CNI_COMMAND" => Some(verb.into()),
                "CNI_CONTAINERID" | "CNI_NETNS" | "CNI_IFNAME" => Some("a".into()),
                _ => None,
            })
        };
        for odd in ["CNI_ARGS", "CNI_NETNS", "CNI_PATH", "CNI_NETNS_OVERRIDE"] {
            assert!(matches!(read("ADD", odd), Err(Error::NotUnicode(_))), "{odd}");
            assert!(read("DEL", odd).is_ok(), "{odd}");
        }
        assert!(matches!(read("DEL", "CNI_IFNAME"), Err(Error::NotUnicode(_))));
    }

    #[test]
    fn malformed_trace_context_is_ignored() {
        let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let trace = |parent: &str, state: &str, baggage: &str| {
            let read = read(&[
                ("CNI_COMMAND", "STATUS"),
                ("TRACEPARENT", parent),
                ("TRACESTATE", state),
                ("BAGGAGE", baggage),
            ]);
            let Trace { parent, state, baggage } = read.unwrap().unwrap().trace;
            [parent, state, baggage].map(|text| text.is_some())
        };
        assert_eq!(trace(parent, "vendor=1", "user=a b"), [true; 3]);
        assert_eq!(trace("", "vendor=1", "k=v"), [false, false, true]);
        assert_eq!(trace(parent, &"x".repeat(513), "k=\u{e4}"), [true, false, false]);
        assert_eq!(trace(parent, "a\nb: c", &"x".repeat(8193)), [true, false, false]);
        let later = format!("01{}-and-more", &parent[2..]);
        assert_eq!(trace(&later, "", ""), [true, false, false]);
        for malformed in [
            "nonsense".to_owned(),
            parent.to_uppercase(),
            parent.replace("b7ad6b7169203331", "0000000000000000"),
            parent.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
            parent[..54].to_owned(),
            format!("{parent}-more"),
            format!("ff{}", &parent[2..]),
            format!("{parent}\r\nx: y"),
        ] {
            assert_eq!(trace(&malformed, "vendor=1", ""), [false; 3], "{malformed}");
        }
    }

    #[test]
    fn ids_and_interface_names_are_checked_like_in_the_reference_library() {
        let with = |id: &str, ifname: &str| {
            read(&[("CNI_COMMAND", "DEL"), ("CNI_CONTAINERID", id), ("CNI_IFNAME", ifname)])
        };
        for id in ["a", "9", "a_b.c-d"] {
            assert_eq!(with(id, "eth0").unwrap().unwrap().verb, Verb::Del, "{id}");
        }
        for id in ["a/b", "-x", ".x", "a b", "ä"] {
            assert_eq!(with(id, "eth0"), Err(Error::ContainerId(id.into())), "{id}");
        }
        for name in ["0123456789abcdef", "a b", "a/b", "a:b", ".", "..", "a\tb"] {
            assert_eq!(with("a", name), Err(Error::Ifname(name.into())), "{name}");
        }
        assert!(with("a", "0123456789abcde").is_ok());
    }
}
