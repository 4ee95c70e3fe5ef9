//! Fields: numbered values that encode everything except messages.

use crate::guest::number;
use alloc::vec::Vec;

const HEAD: usize = 8;

/// Fields that the broker wrote.
#[derive(Clone, Copy)]
pub struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    pub(crate) fn new(b: &'a [u8]) -> Self {
        Fields(b)
    }

    /// Returns all values of a field, in order.
    pub fn all(self, wanted: u16) -> impl Iterator<Item = &'a [u8]> {
        let mut rest = self.0;
        core::iter::from_fn(move || {
            while rest.len() >= HEAD {
                let (found, size) = (number(rest, 0), number(rest, 4));
                let value = &rest[HEAD..HEAD + size];
                rest = &rest[HEAD + size..];
                if found == wanted as usize {
                    return Some(value);
                }
            }
            None
        })
    }

    /// Returns a field, empty if it is absent.
    pub fn bytes(self, wanted: u16) -> &'a [u8] {
        self.all(wanted).next().unwrap_or_default()
    }

    /// Returns a string field, empty if it is absent.
    pub fn text(self, wanted: u16) -> &'a str {
        core::str::from_utf8(self.bytes(wanted)).unwrap_or_default()
    }

    /// Returns an integer field, 0 if it is absent.
    pub fn number(self, wanted: u16) -> u64 {
        self.bytes(wanted).try_into().map(u64::from_le_bytes).unwrap_or_default()
    }

    /// Returns the fields of a nested value.
    pub fn nested(self, wanted: u16) -> Fields<'a> {
        Fields(self.bytes(wanted))
    }
}

/// Writes the fields of a response.
pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    count: u32,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Writer { out, count: 0 }
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// Writes a field.
    pub fn bytes(&mut self, number: u16, value: &[u8]) {
        self.nested(number, |w| w.out.extend_from_slice(value));
    }

    /// Writes an integer field.
    pub fn number(&mut self, number: u16, value: u64) {
        self.bytes(number, &value.to_le_bytes());
    }

    /// Writes a nested value.
    pub fn nested(&mut self, number: u16, write: impl FnOnce(&mut Writer)) {
        self.count += 1;
        self.out.extend_from_slice(&(number as u32).to_le_bytes());
        self.out.extend_from_slice(&[0; 4]);
        let start = self.out.len();
        write(&mut Writer { out: self.out, count: 0 });
        let size = (self.out.len() - start) as u32;
        self.out[start - 4..start].copy_from_slice(&size.to_le_bytes());
    }
}
