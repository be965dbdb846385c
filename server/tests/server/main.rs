//! The tests of the replica that use its binary or its sockets.

mod command_line;
mod secure;
