//! The identity of a message's publisher.

use crate::fields::Fields;

/// The client that published a message; see [`Answer::publisher`](crate::Answer::publisher).
#[derive(Clone, Copy)]
pub struct Publisher<'a>(Fields<'a>);

impl<'a> Publisher<'a> {
    /// Finds the publisher in the payload of a batch's first item.
    pub(crate) fn read(context: &'a [u8]) -> Option<Self> {
        Fields::new(context).all(1).next().map(|fields| Publisher(Fields::new(fields)))
    }

    /// The user's name or public nkey; empty without authentication.
    pub fn user(self) -> &'a str {
        self.0.text(1)
    }

    /// The account that the user is bound to.
    pub fn account(self) -> &'a str {
        self.0.text(2)
    }

    /// The user's tags.
    pub fn tags(self) -> impl Iterator<Item = &'a str> {
        self.0.all(3).filter_map(|tag| core::str::from_utf8(tag).ok())
    }

    /// The client's IP address.
    pub fn address(self) -> &'a str {
        self.0.text(4)
    }

    /// The ID that an MQTT client has chosen for itself; empty for other clients.
    pub fn client_id(self) -> &'a str {
        self.0.text(6)
    }

    /// Identifies the connection on its server.
    pub fn id(self) -> u64 {
        self.0.number(5)
    }
}
