//! Calls a driver in a unit test, without a broker.
//!
//! Under `cargo test`, the log goes to standard error, the clock is the system's, and each test has its own state.
//! [`services`](crate::services) fail: test those with `trellis plugin test`.

use crate::answer::Answer;
use crate::authenticate::{Attempt, Authenticate, Verdict};
use crate::fields::{Fields, Writer};
use crate::transform::{read, Message, Transform};
use alloc::string::String;
use alloc::vec::Vec;

/// What becomes of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It passes unchanged.
    Kept,
    /// These messages replace it.
    Replaced(Vec<OwnedMessage>),
    /// It is discarded silently.
    Dropped,
    /// It is rejected for this reason.
    Rejected(String),
    /// The transform has failed for this reason.
    Failed(String),
}

/// A replacement, including the parts that the transform has left unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedMessage {
    /// The subject.
    pub subject: String,
    /// The reply subject.
    pub reply: String,
    /// The raw header block.
    pub header: Vec<u8>,
    /// The body.
    pub payload: Vec<u8>,
}

/// The publisher of a message, as [`Answer::publisher`] returns it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Client<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The user's account.
    pub account: &'a str,
    /// The user's tags.
    pub tags: &'a [&'a str],
    /// The IP address.
    pub address: &'a str,
    /// Identifies the connection.
    pub id: u64,
}

/// Passes a message of an unknown publisher to a transform. Unlike the broker, it passes all parts, whatever the
/// manifest lists in "reads".
///
/// # Panics
/// If the transform gives more than one result, other than several replacements.
pub fn transform(driver: &mut impl Transform, m: &Message) -> Outcome {
    outcome(driver, m, &[])
}

/// Like [`transform`], for a known publisher.
pub fn transform_from(driver: &mut impl Transform, m: &Message, client: &Client) -> Outcome {
    let mut context = Vec::new();
    Writer::new(&mut context).nested(1, |w| {
        w.bytes(1, client.user.as_bytes());
        w.bytes(2, client.account.as_bytes());
        client.tags.iter().for_each(|tag| w.bytes(3, tag.as_bytes()));
        w.bytes(4, client.address.as_bytes());
        w.number(5, client.id);
    });
    outcome(driver, m, &context)
}

/// A message that a transform has published; see [`Publication`](crate::Publication).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Published {
    /// The subject.
    pub subject: String,
    /// The raw header block.
    pub header: Vec<u8>,
    /// The body.
    pub payload: Vec<u8>,
    /// The QoS.
    pub qos: u8,
    /// Whether it is retained.
    pub retain: bool,
}

/// Like [`transform`], but returns what the transform publishes. That is nothing if it fails.
pub fn publications(driver: &mut impl Transform, m: &Message) -> Vec<Published> {
    let mut results = Vec::new();
    let mut answer = Answer::new(&mut results, &[]);
    driver.message(m, &mut answer);
    let mut all = Vec::new();
    if answer.failed() {
        return all;
    }
    let (items, _) = answer.into_publications();
    let mut rest = &items[..];
    while let [_, qos, flags, ..] = *rest {
        let (parts, behind) = read(&rest[ITEM_HEAD..]);
        rest = behind;
        let (header, payload) = (parts.header.to_vec(), parts.payload.to_vec());
        all.push(Published { subject: text(parts.subject), header, payload, qos, retain: flags != 0 });
    }
    all
}

/// The bytes of an item before the lengths of its parts.
const ITEM_HEAD: usize = 8;

fn outcome(driver: &mut impl Transform, m: &Message, context: &[u8]) -> Outcome {
    let mut items = Vec::new();
    driver.message(m, &mut Answer::new(&mut items, context));
    let mut result = None;
    let mut rest = &items[..];
    while let [verdict, changed, ..] = *rest {
        let (parts, behind) = read(&rest[ITEM_HEAD..]);
        rest = behind;
        result = Some(match (result, verdict) {
            (None, 1) => Outcome::Kept,
            (None, 2) => Outcome::Replaced(alloc::vec![replacement(m, &parts, changed)]),
            (None, 3) => Outcome::Dropped,
            (None, 4) => Outcome::Rejected(text(parts.subject)),
            (None, _) => Outcome::Failed(text(parts.subject)),
            (Some(Outcome::Replaced(mut messages)), 2) => {
                messages.push(replacement(m, &parts, changed));
                Outcome::Replaced(messages)
            }
            (Some(first), _) => panic!("the transform has given another result after {first:?}"),
        });
    }
    result.unwrap_or(Outcome::Kept)
}

/// Takes each part from `new` if its bit in `changed` is set.
fn replacement<'a>(old: &Message<'a>, new: &Message<'a>, changed: u8) -> OwnedMessage {
    let source = |part: u8| if changed & (1 << part) != 0 { *new } else { *old };
    OwnedMessage {
        subject: text(source(0).subject),
        reply: text(source(1).reply),
        header: source(2).header.to_vec(),
        payload: source(3).payload.to_vec(),
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The credentials of a connection; see [`Attempt`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Login<'a> {
    /// The user name.
    pub user: &'a str,
    /// The password.
    pub password: &'a str,
    /// The token.
    pub token: &'a str,
    /// Further fields, by their numbers in sdk/guest/README.md.
    pub fields: &'a [(u16, &'a [u8])],
    /// The broker's time in Unix nanoseconds.
    pub now: u64,
}

/// Returns an authenticator's verdict on a login.
pub fn authenticate<I>(driver: &mut impl Authenticate<I>, login: &Login) -> Verdict<I> {
    let mut attempt = Vec::new();
    let mut w = Writer::new(&mut attempt);
    w.bytes(4, login.user.as_bytes());
    w.bytes(5, login.password.as_bytes());
    w.bytes(6, login.token.as_bytes());
    login.fields.iter().for_each(|(number, value)| w.bytes(*number, value));
    driver.authenticate(Attempt(Fields::new(&attempt)), login.now)
}
