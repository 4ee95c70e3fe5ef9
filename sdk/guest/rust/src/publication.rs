//! Messages of the transform's own.

use alloc::vec::Vec;

const VERDICT: u8 = 254;

/// A message for [`Answer::publish`](crate::Answer::publish). Fill it up with `..Default::default()`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Publication<'a> {
    /// The subject.
    pub subject: &'a [u8],
    /// A raw header block, or nothing.
    pub header: &'a [u8],
    /// The body.
    pub payload: &'a [u8],
    /// The QoS for MQTT subscribers: 0 or 1.
    pub qos: u8,
    /// Whether it becomes the retained message of its MQTT topic.
    pub retain: bool,
}

impl Publication<'_> {
    /// Appends the item for a publication about the message with that index.
    pub(crate) fn write(&self, message: u32, out: &mut Vec<u8>) {
        let parts = [self.subject, &[], self.header, self.payload];
        out.extend_from_slice(&[VERDICT, self.qos, self.retain.into(), 0]);
        out.extend_from_slice(&message.to_le_bytes());
        parts.iter().for_each(|part| out.extend_from_slice(&(part.len() as u32).to_le_bytes()));
        parts.iter().for_each(|part| out.extend_from_slice(part));
    }
}
