//! The results of a transform.

use crate::guest::number;
use crate::publication::Publication;
use crate::publisher::Publisher;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::fmt::Display;

const HEAD: usize = 24;
const MORE: u8 = 2;

/// The result for a message. Call keep, drop, reject, fail or split once, or replace once for each replacement
/// message.
pub struct Answer<'a> {
    out: &'a mut Vec<u8>,
    count: u32,
    replaced: Option<usize>, // offset of the current message's last replacement
    failed: bool,
    context: &'a [u8], // the payload of the batch's first item
    message: u32,      // index of the current message
    outbox: Vec<u8>,   // the items of publications
    published: u32,    // their number
}

impl<'a> Answer<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>, context: &'a [u8]) -> Self {
        Answer { out, count: 0, replaced: None, failed: false, context, message: 0, outbox: Vec::new(), published: 0 }
    }

    /// Returns the client that published the message. It is `None` if the manifest does not list "publisher" in
    /// "reads", or the broker does not know it.
    pub fn publisher(&self) -> Option<Publisher<'a>> {
        Publisher::read(self.context)
    }

    pub(crate) fn failed(&self) -> bool {
        self.failed
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// Moves to the next message.
    pub(crate) fn next(&mut self) {
        self.replaced = None;
        self.message += 1;
    }

    /// Returns the items of the publications, and their number.
    pub(crate) fn into_publications(self) -> (Vec<u8>, u32) {
        (self.outbox, self.published)
    }

    /// Has the broker publish a message after the call, in the current message's account. It needs the grant
    /// `publish`. This is no result: it is sent whatever becomes of the current message, unless that fails.
    ///
    /// ```ignore
    /// answer.publish(&Publication { subject: b"audit.orders", payload: m.subject, ..Default::default() });
    /// ```
    pub fn publish(&mut self, publication: &Publication) {
        publication.write(self.message, &mut self.outbox);
        self.published += 1;
    }

    fn item(&mut self, verdict: u8) -> usize {
        let at = self.out.len();
        self.out.extend_from_slice(&[0; HEAD]);
        self.out[at] = verdict;
        self.count += 1;
        at
    }

    /// Passes the message on unchanged.
    pub fn keep(&mut self) {
        self.item(1);
    }

    /// Discards the message silently.
    #[allow(clippy::should_implement_trait)] // it drops the message, not the answer
    pub fn drop(&mut self) {
        self.item(3);
    }

    /// Discards the message, and its publisher receives the reason.
    pub fn reject(&mut self, reason: &str) {
        let item = self.item(4);
        Replacement { out: self.out, item }.part(0, &[reason.as_bytes()]);
    }

    /// Gives no result for the message, so that `on_error` applies to it. The broker logs the reason.
    pub fn fail(&mut self, reason: impl Display) {
        let item = self.item(255);
        self.failed = true;
        Replacement { out: self.out, item }.part(0, &[reason.to_string().as_bytes()]);
    }

    /// Adds a replacement for the message. Set its changed parts in any order. The other parts stay unchanged.
    pub fn replace(&mut self) -> Replacement<'_> {
        if let Some(before) = self.replaced {
            self.out[before + 2] = MORE;
        }
        let item = self.item(2);
        self.replaced = Some(item);
        Replacement { out: self.out, item }
    }

    /// Replaces the message with one part for each item, and drops it if there is none. A loop that calls `replace`
    /// would keep the message then. The manifest's "expansion" must cover the number of parts.
    ///
    /// ```ignore
    /// answer.split(rows, |row, part| part.payload(&[row]));
    /// ```
    pub fn split<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut write: impl for<'p> FnMut(T, Replacement<'p>) -> Replacement<'p>,
    ) {
        for item in items {
            write(item, self.replace());
        }
        if self.replaced.is_none() {
            self.drop();
        }
    }
}

/// A replacement message. Each part is given as pieces, which are concatenated. A part that is set again keeps the
/// later value.
pub struct Replacement<'a> {
    out: &'a mut Vec<u8>,
    item: usize,
}

impl<'a> Replacement<'a> {
    fn length(&self, n: usize) -> usize {
        number(self.out, self.item + 8 + 4 * n)
    }

    /// Writes a part at its place. The frame has them in the order subject, reply, header, payload.
    fn part(self, n: usize, pieces: &[&[u8]]) -> Self {
        let start = self.item + HEAD + (0..n).map(|earlier| self.length(earlier)).sum::<usize>();
        let later = self.out.split_off(start + self.length(n));
        self.out.truncate(start);
        pieces.iter().for_each(|piece| self.out.extend_from_slice(piece));
        let size = (self.out.len() - start) as u32;
        self.out.extend_from_slice(&later);
        self.out[self.item + 8 + 4 * n..][..4].copy_from_slice(&size.to_le_bytes());
        self
    }

    fn changed(self, n: usize, pieces: &[&[u8]]) -> Self {
        self.out[self.item + 1] |= 1 << n;
        self.part(n, pieces)
    }

    /// Sets the subject.
    pub fn subject(self, pieces: &[&[u8]]) -> Self {
        self.changed(0, pieces)
    }

    /// Sets the reply subject; an empty one removes it.
    pub fn reply(self, pieces: &[&[u8]]) -> Self {
        self.changed(1, pieces)
    }

    /// Sets the header block; an empty one removes all headers.
    pub fn header(self, pieces: &[&[u8]]) -> Self {
        self.changed(2, pieces)
    }

    /// Sets the payload.
    pub fn payload(self, pieces: &[&[u8]]) -> Self {
        self.changed(3, pieces)
    }
}
