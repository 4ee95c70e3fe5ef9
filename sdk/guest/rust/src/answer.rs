//! Answers about messages.

use alloc::vec::Vec;

const HEAD: usize = 24;
const MORE: u8 = 2;

/// What becomes of a message: one call of keep, drop or reject, or one of replace for each message
/// that takes its place.
pub struct Answer<'a> {
    out: &'a mut Vec<u8>,
    count: u32,
    replaced: Option<usize>, // where the last item is that takes the place of the message
}

impl<'a> Answer<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Answer { out, count: 0, replaced: None }
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// Goes on to the next message.
    pub(crate) fn next(&mut self) {
        self.replaced = None;
    }

    fn item(&mut self, verdict: u8) -> usize {
        let at = self.out.len();
        self.out.extend_from_slice(&[0; HEAD]);
        self.out[at] = verdict;
        self.count += 1;
        at
    }

    /// The message goes on as it is.
    pub fn keep(&mut self) {
        self.item(1);
    }

    /// The message goes nowhere, and nobody is told.
    #[allow(clippy::should_implement_trait)] // it drops the message, not the answer
    pub fn drop(&mut self) {
        self.item(3);
    }

    /// The message goes nowhere, and its publisher is told why.
    pub fn reject(&mut self, reason: &str) {
        let item = self.item(4);
        Replacement { out: self.out, item }.part(0, &[reason.as_bytes()]);
    }

    /// Another message takes the place of this one: it has the parts that the result is given, in
    /// the order of its methods, and all else as it was.
    pub fn replace(&mut self) -> Replacement<'_> {
        if let Some(before) = self.replaced {
            self.out[before + 2] = MORE;
        }
        let item = self.item(2);
        self.replaced = Some(item);
        Replacement { out: self.out, item }
    }
}

/// A message that takes the place of another. Each part is given as pieces that are joined.
pub struct Replacement<'a> {
    out: &'a mut Vec<u8>,
    item: usize,
}

impl<'a> Replacement<'a> {
    fn part(self, n: usize, pieces: &[&[u8]]) -> Self {
        let start = self.out.len();
        pieces.iter().for_each(|piece| self.out.extend_from_slice(piece));
        let size = (self.out.len() - start) as u32;
        self.out[self.item + 8 + 4 * n..][..4].copy_from_slice(&size.to_le_bytes());
        self
    }

    fn changed(self, n: usize, pieces: &[&[u8]]) -> Self {
        self.out[self.item + 1] |= 1 << n;
        self.part(n, pieces)
    }

    /// Gives it a subject.
    pub fn subject(self, pieces: &[&[u8]]) -> Self {
        self.changed(0, pieces)
    }

    /// Gives it a reply subject; an empty one takes that away.
    pub fn reply(self, pieces: &[&[u8]]) -> Self {
        self.changed(1, pieces)
    }

    /// Gives it a block of headers; an empty one takes them away.
    pub fn header(self, pieces: &[&[u8]]) -> Self {
        self.changed(2, pieces)
    }

    /// Gives it a payload.
    pub fn payload(self, pieces: &[&[u8]]) -> Self {
        self.changed(3, pieces)
    }
}
