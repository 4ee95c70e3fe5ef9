//! Drivers of the Trellis broker as WebAssembly modules, in Rust.
//!
//! A guest is a library crate of type `cdylib` that implements [`Transform`] or [`Authenticate`]
//! for one of its types, and passes that type and its manifest to [`transform!`] or
//! [`authenticate!`]. It needs an allocator, which `std` has.
//!
//! ```ignore
//! use trellis_guest::{transform, Answer, Message, Transform};
//!
//! struct Tagged;
//!
//! impl Transform for Tagged {
//!     fn open(_settings: &[u8]) -> Result<Self, String> { Ok(Tagged) }
//!
//!     fn message(&mut self, m: &Message, answer: &mut Answer) {
//!         answer.replace().subject(&[b"tagged.", m.subject]);
//!     }
//! }
//!
//! transform!(Tagged, r#"{"transform": {"name": "tagged", "hooks": ["publish"], "reads": ["subject"], "writes": ["subject"]}}"#);
//! ```
//!
//! A panic fails the call, and the broker's error has its text and line. [`log`], [`state`], [`metrics`], [`clock`]
//! and [`random`] each need the grant of that name; a module imports only those that it uses. [`services`] has
//! key-value look-ups, counters and requests, and [`Answer::publisher`] says who has published.
//! [`Answer::publish`] sends a message of the transform's own.
//!
//! The module `testing` calls a driver in a unit test.
//!
//! sdk/guest/README.md specifies the binary interface between broker and guest.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

pub mod clock;
pub mod log;
pub mod metrics;
pub mod random;
pub mod services;
pub mod state;
#[cfg(not(target_arch = "wasm32"))]
pub mod testing;

mod abort;
mod answer;
mod authenticate;
mod fields;
mod guest;
mod identity;
mod json;
#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
mod native;
mod publication;
mod publisher;
mod transform;

pub use abort::abort;
pub use answer::{Answer, Replacement};
pub use authenticate::{Attempt, Authenticate, Decision, Reason, Request, Verdict};
pub use fields::Fields;
pub use identity::{FullIdentity, Identity, Responses, Right, Subjects};
pub use json::Json;
pub use publication::Publication;
pub use publisher::Publisher;
pub use transform::{Message, Transform};

#[doc(hidden)]
pub use guest::{call, Buffer, Cell, Served};
#[doc(hidden)]
pub use {alloc::string::String as Text, authenticate::answer_login, fields::Writer};
#[doc(hidden)]
pub use transform::{transform, Transformer};
