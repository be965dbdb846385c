//! Reads the configuration from stdin, with limits of size and time, because a runtime may forget to close the pipe.

use std::io::{self, Read as _};
use std::time::{Duration, Instant};

use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::settings::{MAX_BYTES, TooLong};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// Why the configuration could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// stdin cannot be read.
    #[error("cannot read the network configuration from stdin: {0}")]
    Io(#[from] io::Error),
    /// The runtime did not close it in time.
    #[error("stdin was not closed within {0:?}: the runtime must close it after the configuration")]
    Timeout(Duration),
    /// The configuration is longer than [`MAX_BYTES`].
    #[error(transparent)]
    TooLong(TooLong),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let code = match error {
            Error::Io(_) | Error::Timeout(_) => Code::Io,
            Error::TooLong(_) => Code::Decoding,
        };
        Failure::new(code, error.to_string())
    }
}

/// Reads all of stdin.
///
/// # Errors
/// If it cannot be read, is too long, or is not closed in time.
pub fn read(within: Duration) -> Result<Vec<u8>, Error> {
    let deadline = Instant::now() + within;
    let mut stdin = io::stdin().lock();
    let mut bytes = Vec::new();
    let mut chunk = [0_u8; 16 << 10];
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout = Timespec {
            tv_sec: i64::try_from(left.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: left.subsec_nanos().into(),
        };
        let mut fds = [PollFd::new(&stdin, PollFlags::IN)];
        match poll(&mut fds, Some(&timeout)) {
            Ok(0) => return Err(Error::Timeout(within)),
            Err(rustix::io::Errno::INTR) => continue,
            Err(error) => return Err(io::Error::from(error).into()),
            Ok(_) => {}
        }
        match stdin.read(&mut chunk) {
            Ok(0) => return Ok(bytes),
            Ok(count) => bytes.extend_from_slice(&chunk[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error.into()),
        }
        if bytes.len() > MAX_BYTES {
            return Err(Error::TooLong(TooLong));
        }
    }
}
