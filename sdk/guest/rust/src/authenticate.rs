//! Authenticators.

use crate::fields::{Fields, Writer};
use crate::guest::Served;
use alloc::string::String;
use alloc::vec::Vec;

/// The credentials and details of a connection. Fields that the manifest does not list in "reads" are empty.
#[derive(Clone, Copy)]
pub struct Attempt<'a>(Fields<'a>);

macro_rules! texts {
    ($($(#[$doc:meta])* $name:ident = $number:expr;)*) => {
        $($(#[$doc])* pub fn $name(&self) -> &'a str { self.0.text($number) })*
    };
}

impl<'a> Attempt<'a> {
    texts! {
        /// The connection type, such as `STANDARD`.
        kind = 2;
        /// Address and port.
        remote = 3;
        /// The user name.
        user = 4;
        /// The password.
        password = 5;
        /// The token.
        token = 6;
        /// The user's public nkey.
        nkey = 7;
        /// The signature of the nonce.
        signature = 8;
        /// The user JWT.
        jwt = 9;
        /// The client's name.
        name = 11;
    }

    /// The nonce that the client had to sign.
    pub fn nonce(&self) -> &'a [u8] {
        self.0.bytes(10)
    }

    /// Whether a live connection is checked again. That is no further use of a one-time credential.
    pub fn recheck(&self) -> bool {
        self.0.number(20) != 0
    }

    /// All fields, by their numbers in docs/plugins/abi.md.
    pub fn fields(&self) -> Fields<'a> {
        self.0
    }
}

/// The authenticated user of a connection.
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

/// The reason for a rejection. It is for logs, and is not sent to the client.
#[derive(Clone, Copy)]
pub enum Reason {
    /// Wrong password, token or signature.
    BadCredentials = 0,
    /// The credentials have expired.
    Expired = 6,
    /// The credentials were revoked.
    Revoked = 7,
}

/// An authenticator's decision on an attempt.
pub enum Verdict {
    /// Passes the attempt to the next authenticator.
    NotMine,
    /// Accepts the connection.
    Accept(Identity),
    /// Rejects the connection, with a detail for the log.
    Reject(Reason, String),
    /// Gives no verdict, for example after the error of a host service. The client tries again.
    Unavailable(String),
}

/// An authenticator. Export it with [`authenticate!`](crate::authenticate!).
pub trait Authenticate: Sized {
    /// Opens the driver with its settings, a JSON object, or returns why they are invalid.
    fn open(settings: &[u8]) -> Result<Self, String>;

    /// Decides on an attempt. `now` is the broker's time in Unix nanoseconds.
    fn authenticate(&mut self, attempt: Attempt, now: u64) -> Verdict;
}

#[doc(hidden)]
pub struct Authenticator<T>(pub T);

const CALL_AUTHENTICATE: u16 = 16;
const FIELD_NOW: u16 = 1;
const FIELD_VERDICT: u16 = 3;
const FIELD_ATTEMPT: u16 = 4;

impl<T: Authenticate> Served for Authenticator<T> {
    fn open(settings: &[u8]) -> Result<Self, String> {
        T::open(settings).map(Authenticator)
    }

    fn answer(&mut self, call: u16, question: Fields, reply: &mut Writer) -> Result<(), String> {
        if call != CALL_AUTHENTICATE {
            return Err(String::from("not supported"));
        }
        let verdict = self.0.authenticate(Attempt(question.nested(FIELD_ATTEMPT)), question.number(FIELD_NOW));
        if let Verdict::Unavailable(reason) = verdict {
            return Err(reason);
        }
        reply.nested(FIELD_VERDICT, |w| match verdict {
            Verdict::NotMine | Verdict::Unavailable(_) => {}
            Verdict::Accept(identity) => {
                w.number(1, 1);
                w.nested(2, |w| write(&identity, w));
            }
            Verdict::Reject(reason, detail) => {
                w.number(1, 2);
                w.number(3, reason as u64);
                w.bytes(4, detail.as_bytes());
            }
        });
        Ok(())
    }
}

fn write(id: &Identity, w: &mut Writer) {
    w.bytes(1, id.user.as_bytes());
    w.bytes(4, id.account.as_bytes());
    if id.publish.is_some() || id.subscribe.is_some() {
        w.nested(5, |w| {
            subjects(1, &id.publish, w);
            subjects(2, &id.subscribe, w);
        });
    }
    if id.expires != 0 {
        w.number(8, id.expires);
    }
    w.bytes(13, id.user.as_bytes());
}

/// Writes a list of subjects. An empty list permits nothing, which field 3 marks.
fn subjects(number: u16, list: &Option<Vec<String>>, w: &mut Writer) {
    if let Some(list) = list {
        w.nested(number, |w| {
            list.iter().for_each(|subject| w.bytes(1, subject.as_bytes()));
            if list.is_empty() {
                w.number(3, 1);
            }
        });
    }
}

/// Exports a type that implements [`Authenticate`] as a guest, with its manifest.
#[macro_export]
macro_rules! authenticate {
    ($type:ty, $manifest:expr) => {
        $crate::guest!($crate::Authenticator<$type>, $manifest);
    };
}
