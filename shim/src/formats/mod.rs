//! Reads what operators type or save, in the same way for `quorate validate`, the agent and `quoratectl`.
//!
//! Addresses and the encodings of text are in [`crate::config`], because an ADD reads them too.

pub mod duration;
pub mod file;
pub mod yaml;

/// The start of a text that may be long, for a message.
pub fn excerpt(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
