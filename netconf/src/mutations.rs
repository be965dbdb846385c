//! Damaged copies of a text, for the tests that show that no input makes a reader panic.

/// Copies of a text in which up to four bytes are changed, removed, doubled or swapped, by a fixed sequence.
pub(crate) fn of(text: &str) -> impl Iterator<Item = Vec<u8>> {
    const BYTES: &[u8] = br#"{}[]",:/-.0129afxn\ &*!|"#;
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut random = move |below: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        usize::try_from(state % below as u64).unwrap()
    };
    std::iter::repeat_with(move || {
        let mut bytes = text.as_bytes().to_vec();
        for _ in 0..=random(4) {
            let (at, other) = (random(bytes.len()), random(bytes.len()));
            match random(4) {
                0 => bytes[at] = BYTES[random(BYTES.len())],
                1 => drop(bytes.remove(at)),
                2 => bytes.insert(at, bytes[other]),
                _ => bytes.swap(at, other),
            }
        }
        bytes
    })
}
