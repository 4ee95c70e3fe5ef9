//! Host services (docs/plugins/services.md). In [`Transform::message`](crate::Transform::message) they act in the
//! account of the message. An authenticator names a bucket or a subject with its account, as in `AUTH/keys`.

use crate::fields::{Fields, Writer};
use crate::guest::{begin, end, HEADER};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
use crate::native::{trellis_host, trellis_host_fetch};

#[cfg(any(not(feature = "std"), target_arch = "wasm32"))]
#[link(wasm_import_module = "trellis")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "host")]
    fn trellis_host(request: *const u8, length: usize) -> usize;
    #[cfg_attr(target_arch = "wasm32", link_name = "host_fetch")]
    fn trellis_host_fetch(into: *mut u8);
}

const KIND_FIELDS: u8 = 4;
const CALL_ANNOUNCE: u16 = 64;
const CALL_ASK: u16 = 66;
const CALL_LOOKUP: u16 = 70;
const CALL_INCREMENT: u16 = 71;
const CALL_SHA256: u16 = 72;
const CALL_HMAC: u16 = 73;
const CALL_VERIFY_PASSWORD: u16 = 74;
const CALL_TOPIC_LEVEL: u16 = 75;
const CALL_KEY_TOKEN: u16 = 76;
const FIELD_FAILURE: u16 = 1;
const FIELD_DATA: u16 = 2;
const FIELD_FOUND: u16 = 10;
const FIELD_COUNT: u16 = 11;

/// Why a call has failed. Pass it to [`Answer::fail`](crate::Answer::fail) to let `on_error` decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub String);

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(feature = "std")]
impl std::error::Error for Error {}

/// Returns the value of a key in a key-value bucket. It needs the grant `kv`.
pub fn lookup(bucket: &str, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    let response = call(CALL_LOOKUP, |request| {
        request.bytes(8, key);
        request.bytes(9, bucket.as_bytes());
    })?;
    let fields = Fields::new(&response[HEADER..]);
    Ok((fields.number(FIELD_FOUND) != 0).then(|| fields.bytes(FIELD_DATA).to_vec()))
}

/// Atomically adds `delta` to a counter, and returns its new value. A new counter is removed after `ttl`, or never if
/// that is zero. It needs the grant `counters`.
pub fn increment(key: &[u8], delta: i64, ttl: Duration) -> Result<i64, Error> {
    let response = call(CALL_INCREMENT, |request| {
        request.bytes(8, key);
        request.number(10, delta as u64);
        request.number(11, ttl.as_nanos().min(i64::MAX as u128) as u64);
    })?;
    Ok(Fields::new(&response[HEADER..]).number(FIELD_COUNT) as i64)
}

/// Sends a request and returns the body of the reply. It needs the grant `ask`.
pub fn ask(subject: &str, body: &[u8]) -> Result<Vec<u8>, Error> {
    let response = call(CALL_ASK, |request| {
        request.bytes(4, subject.as_bytes());
        request.bytes(6, body);
    })?;
    Ok(Fields::new(&response[HEADER..]).bytes(FIELD_DATA).to_vec())
}

/// Has an authenticator's connections checked again: those in an account and of a user. An empty argument matches all.
pub fn announce(account: &str, user: &str) -> Result<(), Error> {
    call(CALL_ANNOUNCE, |request| {
        request.bytes(1, account.as_bytes());
        request.bytes(2, user.as_bytes());
    })?;
    Ok(())
}

/// Returns the SHA-256 digest of data.
pub fn sha256(data: &[u8]) -> Result<Vec<u8>, Error> {
    let response = compute(CALL_SHA256, &[], data)?;
    Ok(Fields::new(&response[HEADER..]).bytes(FIELD_DATA).to_vec())
}

/// Returns the HMAC of data, with SHA-256.
pub fn hmac(key: &[u8], data: &[u8]) -> Result<Vec<u8>, Error> {
    let response = compute(CALL_HMAC, key, data)?;
    Ok(Fields::new(&response[HEADER..]).bytes(FIELD_DATA).to_vec())
}

/// Checks a password against a bcrypt, Argon2id or PBKDF2 hash. Only authenticators may call it.
pub fn verify_password(hash: &str, password: &[u8]) -> Result<bool, Error> {
    let response = compute(CALL_VERIFY_PASSWORD, hash.as_bytes(), password)?;
    Ok(Fields::new(&response[HEADER..]).number(FIELD_FOUND) != 0)
}

/// Turns any name into the subject token that MQTT clients see as one level of a topic, as `{{client_id()}}` does.
pub fn topic_level(name: &[u8]) -> Result<Vec<u8>, Error> {
    let response = compute(CALL_TOPIC_LEVEL, &[], name)?;
    Ok(Fields::new(&response[HEADER..]).bytes(FIELD_DATA).to_vec())
}

/// Turns any name into one token of a key that the stock clients accept: `AA:BB` becomes `AA=3ABB`.
pub fn key_token(name: &[u8]) -> Result<Vec<u8>, Error> {
    let response = compute(CALL_KEY_TOKEN, &[], name)?;
    Ok(Fields::new(&response[HEADER..]).bytes(FIELD_DATA).to_vec())
}

fn compute(number: u16, key: &[u8], data: &[u8]) -> Result<Vec<u8>, Error> {
    call(number, |request| {
        request.bytes(7, data);
        request.bytes(8, key);
    })
}

/// Calls the broker and returns the frame of its response.
fn call(number: u16, write: impl FnOnce(&mut Writer)) -> Result<Vec<u8>, Error> {
    let mut frame = Vec::new();
    begin(&mut frame, KIND_FIELDS, number);
    let mut request = Writer::new(&mut frame);
    write(&mut request);
    let count = request.count();
    end(&mut frame, count);
    let size = unsafe { trellis_host(frame.as_ptr(), frame.len()) };
    frame.resize(size, 0);
    unsafe { trellis_host_fetch(frame.as_mut_ptr()) };
    if let Some(failure) = Fields::new(&frame[HEADER..]).all(FIELD_FAILURE).next() {
        return Err(Error(String::from_utf8_lossy(Fields::new(failure).bytes(1)).into_owned()));
    }
    Ok(frame)
}
