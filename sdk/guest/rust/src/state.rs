//! Keys and values in memory, which the module's instances on one server share. They are lost when the module is
//! replaced or the server stops. A module that uses them needs the grant `state`, which gives their size.

use alloc::vec::Vec;
use core::fmt;

#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
use crate::native::{trellis_state_get, trellis_state_put};

#[cfg(any(not(feature = "std"), target_arch = "wasm32"))]
#[link(wasm_import_module = "trellis")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "state_get")]
    fn trellis_state_get(key: *const u8, key_length: usize, into: *mut u8, room: usize) -> i32;
    #[cfg_attr(target_arch = "wasm32", link_name = "state_put")]
    fn trellis_state_put(key: *const u8, key_length: usize, value: *const u8, length: usize) -> u32;
}

/// Values up to this size are read with one call of the broker.
const FIRST_ROOM: usize = 64;

/// The error of [`put`]: the granted state has no room for the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

impl fmt::Display for Full {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("the granted state is full")
    }
}

#[cfg(feature = "std")]
impl std::error::Error for Full {}

/// Returns the value of a key.
pub fn get(key: &[u8]) -> Option<Vec<u8>> {
    let mut value = alloc::vec![0; FIRST_ROOM];
    // Another instance may store a longer value between two calls.
    loop {
        let room = value.len();
        let length = unsafe { trellis_state_get(key.as_ptr(), key.len(), value.as_mut_ptr(), room) };
        let length = usize::try_from(length).ok()?;
        value.resize(length, 0);
        if length <= room {
            return Some(value);
        }
    }
}

/// Sets the value of a key. An empty value deletes the key.
pub fn put(key: &[u8], value: &[u8]) -> Result<(), Full> {
    match unsafe { trellis_state_put(key.as_ptr(), key.len(), value.as_ptr(), value.len()) } {
        0 => Err(Full),
        _ => Ok(()),
    }
}

/// Deletes a key, if it exists.
pub fn delete(key: &[u8]) {
    let _ = put(key, &[]); // deleting needs no room
}
