//! Decodes text that is too large to be held in memory.

use std::io::{self, Cursor, Read};

use quorate_text::encoding;

/// Bytes that are decoded at once. Even, because of UTF-16.
const PIECE: u64 = 64 << 10;
const LITTLE_ENDIAN: &[u8] = &[0xff, 0xfe];
const BIG_ENDIAN: &[u8] = &[0xfe, 0xff];

/// Reads UTF-8 or UTF-16, as PowerShell saves it, and gives UTF-8 without a byte-order mark.
pub(super) struct Decoder<R> {
    source: io::Chain<Cursor<Vec<u8>>, R>,
    /// The byte-order mark, if the text is UTF-16.
    mark: &'static [u8],
    decoded: Cursor<Vec<u8>>,
}

impl<R: Read> Decoder<R> {
    pub(super) fn new(mut source: R) -> io::Result<Decoder<R>> {
        let mut start = Vec::new();
        source.by_ref().take(3).read_to_end(&mut start)?;
        let (mark, skipped) = match start[..] {
            [0xff, 0xfe, ..] => (LITTLE_ENDIAN, 2),
            [0xfe, 0xff, ..] => (BIG_ENDIAN, 2),
            [1..=0x7f, 0, ..] => (LITTLE_ENDIAN, 0),
            [0, 1..=0x7f, ..] => (BIG_ENDIAN, 0),
            [0xef, 0xbb, 0xbf] => (&[][..], 3),
            _ => (&[][..], 0),
        };
        let source = Cursor::new(start.split_off(skipped)).chain(source);
        Ok(Decoder { source, mark, decoded: Cursor::default() })
    }

    fn next_piece(&mut self) -> io::Result<Vec<u8>> {
        let mut piece = self.mark.to_vec();
        self.source.by_ref().take(PIECE).read_to_end(&mut piece)?;
        match (self.mark, &piece[..]) {
            ([], _) => return Ok(piece),
            // The piece ends in the middle of a surrogate pair.
            (LITTLE_ENDIAN, [.., 0xd8..=0xdb]) | (BIG_ENDIAN, [.., 0xd8..=0xdb, _]) => {
                self.source.by_ref().take(2).read_to_end(&mut piece)?;
            }
            _ => {}
        }
        Ok(encoding::text(&piece).map_err(io::Error::other)?.into_owned().into_bytes())
    }
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.position() == self.decoded.get_ref().len() as u64 {
            self.decoded = Cursor::new(self.next_piece()?);
        }
        self.decoded.read(buffer)
    }
}
