//! The user that an authenticator accepts.

use crate::fields::Writer;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

/// The authenticated user of a connection, with the most common fields. [`FullIdentity`] has all.
#[derive(Default)]
pub struct Identity {
    /// The name shown in logs and monitoring.
    pub user: String,
    /// The account it is bound to; empty means the default account.
    pub account: String,
    /// The subjects it may publish to; `None` allows all.
    pub publish: Option<Vec<String>>,
    /// The subjects it may subscribe to; `None` allows all.
    pub subscribe: Option<Vec<String>>,
    /// When the connection is closed, in Unix nanoseconds; 0 means never.
    pub expires: u64,
}

/// The authenticated user of a connection. Start with [`FullIdentity::new`], and assign to its fields.
///
/// Without `publish`, `subscribe`, `responses` and `rights`, the user gets the account's default permissions.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FullIdentity {
    /// The name shown in logs and monitoring.
    pub user: String,
    /// Shows `user` in place of what the client has sent, such as a token.
    pub renamed: bool,
    /// A further name for people to read.
    pub display_name: String,
    /// The account it is bound to; empty means the default account.
    pub account: String,
    /// The subjects it may publish to; `None` allows all.
    pub publish: Option<Subjects>,
    /// The subjects it may subscribe to; `None` allows all. A subject may be followed by a queue group.
    pub subscribe: Option<Subjects>,
    /// The subjects on which `authorize` decides each publish. Other subjects then need an allow list in `publish`.
    pub authorize_publish: Option<Vec<String>>,
    /// The same for subscriptions.
    pub authorize_subscribe: Option<Vec<String>>,
    /// MQTT topic filters. The broker adds their subjects to the lists of `publish`.
    pub publish_topics: Option<Subjects>,
    /// The same for `subscribe`.
    pub subscribe_topics: Option<Subjects>,
    /// Permits replies to received requests. Other subjects then need an allow list in `publish`.
    pub responses: Option<Responses>,
    /// Rights to streams and buckets. Unless it is `None`, a side without an allow list allows nothing more.
    pub rights: Option<Vec<Right>>,
    /// The most bytes of a message's headers and payload; `None` sets no limit.
    pub max_payload: Option<u32>,
    /// The most subscriptions of a connection; `None` sets no limit.
    pub max_subscriptions: Option<u32>,
    /// When the connection is closed, in Unix nanoseconds; 0 means never.
    pub expires: u64,
    /// Labels for monitoring and for transforms.
    pub tags: Vec<String>,
    /// Names the credential and is no secret; empty means the user.
    pub key: String,
    /// Names the secret that has matched, and is none itself. A re-check gets it in `Attempt::previous_proof`.
    pub proof: String,
    /// The key that signed the client's JWT.
    pub issuer: String,
    /// That JWT is enough to log in.
    pub bearer: bool,
    /// That JWT does not describe this user, and is never disclosed.
    pub delegated: bool,
}

/// The permissions for one direction. Deny wins over allow.
#[derive(Clone, Debug, Default)]
pub struct Subjects {
    /// `None` allows all subjects, and an empty list none.
    pub allow: Option<Vec<String>>,
    /// The exceptions.
    pub deny: Vec<String>,
}

/// The right to a stream or a bucket with this name, or to all of its kind for `"*"`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Right {
    /// Gets, and consumers of the user's own that are not durable.
    ReadStream(String),
    /// That, and all work with the stream's consumers. `"STREAM/CONSUMER"` allows only the use of one durable consumer.
    ConsumeStream(String),
    /// Gets, lists, histories and watchers of a key-value bucket.
    ReadKv(String),
    /// That, and puts, deletions and purges.
    WriteKv(String),
    /// Gets, lists and watchers of an object store.
    ReadObjects(String),
    /// That, and puts and deletions.
    WriteObjects(String),
}

impl Right {
    fn write(&self, w: &mut Writer) {
        let (kind, name, access) = match self {
            Right::ReadStream(name) => ("streams", name, "read"),
            Right::ConsumeStream(name) => ("streams", name, "consume"),
            Right::ReadKv(name) => ("kv", name, "read"),
            Right::WriteKv(name) => ("kv", name, "write"),
            Right::ReadObjects(name) => ("objects", name, "read"),
            Right::WriteObjects(name) => ("objects", name, "write"),
        };
        w.bytes(1, kind.as_bytes());
        w.bytes(2, name.as_bytes());
        w.bytes(3, access.as_bytes());
    }
}

/// The permission to reply to requests. The default is one reply within 2 minutes, and a zero stands for the default.
#[derive(Clone, Copy, Debug)]
pub struct Responses {
    /// The most replies to one request; `None` sets no limit.
    pub max: Option<u32>,
    /// The time for replying; `None` sets no limit.
    pub expires: Option<Duration>,
}

impl Default for Responses {
    fn default() -> Self {
        Responses { max: Some(1), expires: Some(Duration::from_secs(120)) }
    }
}

impl From<Identity> for FullIdentity {
    fn from(id: Identity) -> Self {
        let allowing = |list| Subjects { allow: Some(list), deny: Vec::new() };
        FullIdentity {
            account: id.account,
            publish: id.publish.map(allowing),
            subscribe: id.subscribe.map(allowing),
            expires: id.expires,
            ..FullIdentity::new(id.user)
        }
    }
}

/// The number -1, as a field holds it.
const NEGATIVE: u64 = u64::MAX;

impl FullIdentity {
    /// Returns a user in the default account, with that account's default permissions.
    pub fn new(user: impl Into<String>) -> Self {
        FullIdentity { user: user.into(), ..FullIdentity::default() }
    }

    pub(crate) fn write(&self, w: &mut Writer) {
        w.bytes(1, self.user.as_bytes());
        w.bytes(2, self.display_name.as_bytes());
        w.number(3, self.renamed.into());
        w.bytes(4, self.account.as_bytes());
        if self.publishing().is_set() || self.subscribing().is_set() || self.responses.is_some() {
            w.nested(5, |w| self.write_permissions(w));
        }
        w.number(6, limit(self.max_payload));
        w.number(7, limit(self.max_subscriptions));
        if self.expires != 0 {
            w.number(8, self.expires);
        }
        write_texts(9, &self.tags, w);
        w.bytes(10, self.issuer.as_bytes());
        w.number(11, self.bearer.into());
        w.number(12, self.delegated.into());
        let key = if self.key.is_empty() { &self.user } else { &self.key };
        w.bytes(13, key.as_bytes());
        w.bytes(14, self.proof.as_bytes());
    }

    fn publishing(&self) -> Direction<'_> {
        Direction {
            subjects: &self.publish,
            authorize: &self.authorize_publish,
            topics: &self.publish_topics,
            has_rights: self.rights.is_some(),
        }
    }

    fn subscribing(&self) -> Direction<'_> {
        Direction {
            subjects: &self.subscribe,
            authorize: &self.authorize_subscribe,
            topics: &self.subscribe_topics,
            has_rights: self.rights.is_some(),
        }
    }

    fn write_permissions(&self, w: &mut Writer) {
        for (number, direction) in [(1, self.publishing()), (2, self.subscribing())] {
            if direction.is_set() {
                w.nested(number, |w| direction.write(w));
            }
        }
        if let Some(responses) = &self.responses {
            w.nested(3, |w| responses.write(w));
        }
        for right in self.rights.iter().flatten() {
            w.nested(4, |w| right.write(w));
        }
    }
}

/// All lists for one direction.
struct Direction<'a> {
    subjects: &'a Option<Subjects>,
    authorize: &'a Option<Vec<String>>,
    topics: &'a Option<Subjects>,
    /// The side then allows only what it lists, also on a broker that skips the rights.
    has_rights: bool,
}

impl Direction<'_> {
    fn is_set(&self) -> bool {
        self.subjects.is_some() || self.authorize.is_some() || self.topics.is_some() || self.has_rights
    }

    fn write(&self, w: &mut Writer) {
        let unset = Subjects::default();
        let subjects = self.subjects.as_ref().unwrap_or(&unset);
        let topics = self.topics.as_ref().unwrap_or(&unset);
        let allow = subjects.allow.as_deref().unwrap_or_default();
        let restricts =
            subjects.allow.is_some() || self.authorize.is_some() || topics.allow.is_some() || self.has_rights;
        write_texts(1, allow, w);
        write_texts(2, &subjects.deny, w);
        if !topics.deny.is_empty() {
            // For a broker that skips the denied topics. Field 7 tells a newer one to remove it.
            w.bytes(2, b">");
        }
        if restricts && allow.is_empty() {
            w.number(3, 1);
        }
        write_texts(4, self.authorize.as_deref().unwrap_or_default(), w);
        write_texts(5, topics.allow.as_deref().unwrap_or_default(), w);
        write_texts(6, &topics.deny, w);
        if !topics.deny.is_empty() {
            w.number(7, 1);
        }
    }
}

impl Responses {
    fn write(&self, w: &mut Writer) {
        let nanoseconds = |time: Duration| time.as_nanos().min(i64::MAX as u128) as u64;
        w.number(1, self.max.map_or(NEGATIVE, |max| max.min(i32::MAX as u32).into()));
        w.number(2, self.expires.map_or(NEGATIVE, nanoseconds));
    }
}

/// Returns a limit as the broker reads it: 0 sets none, and a negative one allows nothing.
fn limit(value: Option<u32>) -> u64 {
    match value {
        None => 0,
        Some(0) => NEGATIVE,
        Some(most) => most.into(),
    }
}

fn write_texts(number: u16, texts: &[String], w: &mut Writer) {
    texts.iter().for_each(|text| w.bytes(number, text.as_bytes()));
}
