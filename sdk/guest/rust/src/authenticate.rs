//! Authenticators.

use crate::fields::{Fields, Writer};
use crate::identity::{FullIdentity, Identity};
use alloc::string::String;

/// The credentials and details of a connection. Fields that the manifest does not list in "reads" are empty.
#[derive(Clone, Copy)]
pub struct Attempt<'a>(pub(crate) Fields<'a>);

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

    /// In a re-check, the `proof` of the identity that this driver has accepted. It is empty otherwise.
    pub fn previous_proof(&self) -> &'a str {
        self.0.nested(17).text(14)
    }

    /// All fields, by their numbers in sdk/guest/README.md.
    pub fn fields(&self) -> Fields<'a> {
        self.0
    }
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
pub enum Verdict<I = Identity> {
    /// Passes the attempt to the next authenticator.
    NotMine,
    /// Accepts the connection.
    Accept(I),
    /// Rejects the connection, with a detail for the log.
    Reject(Reason, String),
    /// Gives no verdict, for example after the error of a host service. The client tries again.
    Unavailable(String),
}

/// Asks whether a user may use a subject.
#[derive(Clone, Copy)]
pub struct Request<'a>(Fields<'a>);

impl<'a> Request<'a> {
    texts! {
        /// `publish` or `subscribe`.
        action = 1;
        /// The subject.
        subject = 2;
        /// The queue group of a subscription.
        queue = 4;
        /// The user's name.
        user = 5;
        /// The user's account.
        account = 6;
        /// For an MQTT client, the subject as a topic or filter.
        topic = 8;
        /// The ID that an MQTT client has chosen for itself.
        client_id = 9;
    }

    /// Whether the subject has the token `*` or `>`.
    pub fn wildcard(&self) -> bool {
        self.0.number(3) != 0
    }

    /// The user's tags.
    pub fn tags(self) -> impl Iterator<Item = &'a str> {
        self.0.all(7).filter_map(|tag| core::str::from_utf8(tag).ok())
    }
}

/// The answer to a [`Request`].
pub enum Decision {
    /// Passes the request to the next authenticator.
    NotMine,
    /// Permits the operation.
    Allow,
    /// Refuses the operation.
    Deny,
    /// Gives no answer, for example after the error of a host service. The client waits.
    Unavailable(String),
}

/// An authenticator. Export it with [`authenticate!`](crate::authenticate!).
///
/// For deny lists, responses, limits and tags, implement `Authenticate<FullIdentity>`.
pub trait Authenticate<I = Identity>: Sized {
    /// Opens the driver with its settings, a JSON object, or returns why they are invalid.
    fn open(settings: &[u8]) -> Result<Self, String>;

    /// Decides on an attempt. `now` is the broker's time in Unix nanoseconds.
    fn authenticate(&mut self, attempt: Attempt, now: u64) -> Verdict<I>;

    /// Decides on a subject, if the manifest has the capability "authorizes".
    fn authorize(&mut self, _request: Request, _now: u64) -> Decision {
        Decision::Unavailable(String::from("the capability \"authorizes\" needs the method authorize"))
    }
}

const CALL_AUTHENTICATE: u16 = 16;
const FIELD_NOW: u16 = 1;
const FIELD_VERDICT: u16 = 3;
const FIELD_ATTEMPT: u16 = 4;
const CALL_AUTHORIZE: u16 = 23;
const FIELD_REQUEST: u16 = 17;
const FIELD_DECISION: u16 = 18;

/// Handles a call of an open authenticator.
pub fn answer_login<I: Into<FullIdentity>>(
    driver: &mut impl Authenticate<I>,
    call: u16,
    question: Fields,
    reply: &mut Writer,
) -> Result<(), String> {
    if call == CALL_AUTHORIZE {
        let outcome = match driver.authorize(Request(question.nested(FIELD_REQUEST)), question.number(FIELD_NOW)) {
            Decision::NotMine => 0,
            Decision::Allow => 1,
            Decision::Deny => 2,
            Decision::Unavailable(reason) => return Err(reason),
        };
        reply.nested(FIELD_DECISION, |w| w.number(1, outcome));
        return Ok(());
    }
    if call != CALL_AUTHENTICATE {
        return Err(String::from("not supported"));
    }
    let verdict = driver.authenticate(Attempt(question.nested(FIELD_ATTEMPT)), question.number(FIELD_NOW));
    if let Verdict::Unavailable(reason) = verdict {
        return Err(reason);
    }
    reply.nested(FIELD_VERDICT, |w| match verdict {
        Verdict::NotMine | Verdict::Unavailable(_) => {}
        Verdict::Accept(identity) => {
            w.number(1, 1);
            w.nested(2, |w| identity.into().write(w));
        }
        Verdict::Reject(reason, detail) => {
            w.number(1, 2);
            w.number(3, reason as u64);
            w.bytes(4, detail.as_bytes());
        }
    });
    Ok(())
}

/// Exports a type that implements [`Authenticate`] as a guest, with its manifest.
#[macro_export]
macro_rules! authenticate {
    ($type:ty, $manifest:expr) => {
        // The type is declared here, where the compiler can infer which identity the driver returns.
        struct TrellisAuthenticator($type);

        impl $crate::Served for TrellisAuthenticator {
            fn open(settings: &[u8]) -> ::core::result::Result<Self, $crate::Text> {
                <$type as $crate::Authenticate<_>>::open(settings).map(TrellisAuthenticator)
            }

            fn answer(
                &mut self,
                call: u16,
                question: $crate::Fields,
                reply: &mut $crate::Writer,
            ) -> ::core::result::Result<(), $crate::Text> {
                $crate::answer_login(&mut self.0, call, question, reply)
            }
        }

        $crate::guest!(TrellisAuthenticator, $manifest);
    };
}
