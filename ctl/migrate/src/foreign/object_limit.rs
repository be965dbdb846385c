//! Limits the bytes of one object in a dump. The parsers keep a whole value in memory, however long it is.

use std::cell::Cell;
use std::io::{self, Read};

/// Kubernetes stores at most 1.5 MiB for an object. Indentation and escapes make its text several times as long.
const MAX_MIB: usize = 16;

thread_local! {
    /// Bytes since the last object ended. serde offers no other way from a visitor to its reader.
    static READ: Cell<usize> = const { Cell::new(0) };
}

/// A reader that fails if [`end_object`] is not called in time.
pub(super) struct ObjectLimit<R>(R);

impl<R: Read> ObjectLimit<R> {
    pub(super) fn new(source: R) -> ObjectLimit<R> {
        end_object();
        ObjectLimit(source)
    }
}

/// Notes that the parser of this thread has finished an object.
pub(super) fn end_object() {
    READ.set(0);
}

impl<R: Read> Read for ObjectLimit<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if READ.get() > MAX_MIB << 20 {
            let problem =
                format!("an object is larger than {MAX_MIB} MiB, which none of Kubernetes is");
            return Err(io::Error::other(problem));
        }
        self.0.read(buffer).inspect(|count| READ.set(READ.get() + count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::foreign::objects::parse;

    #[test]
    fn an_endless_value_is_refused() {
        for start in [r#"{"kind":"Pod","metadata":{"name":""#, "kind: Pod\nmetadata:\n  name: "] {
            let error =
                parse(start.as_bytes().chain(io::repeat(b'a').take(20 << 20))).err().unwrap();
            assert!(error.to_string().contains("larger than 16 MiB"), "{error}");
        }
    }

    #[test]
    fn the_limit_is_for_each_object_of_a_list() {
        let object = format!(r#"{{"kind":"Secret","data":"{}"}}"#, "a".repeat(9 << 20));
        assert!(
            parse(format!(r#"{{"kind":"List","items":[{object},{object}]}}"#).as_bytes()).is_ok()
        );
    }
}
