//! Stand-ins for the broker's functions, so that a guest links and runs under `cargo test`. They have the signatures of
//! the imports, whose pointers must be valid for the given lengths.

use crate::fields::Writer;
use crate::guest::{begin, end};
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::RefCell;
use core::slice::from_raw_parts;
use std::collections::hash_map::RandomState;
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher};
use std::time::{SystemTime, UNIX_EPOCH};

std::thread_local! {
    static STATE: RefCell<HashMap<Vec<u8>, Vec<u8>>> = RefCell::default();
}

pub unsafe fn trellis_log(_level: i32, text: *const u8, length: usize) {
    std::eprintln!("{}", String::from_utf8_lossy(unsafe { from_raw_parts(text, length) }));
}

pub unsafe fn trellis_clock() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

pub unsafe fn trellis_random(into: *mut u8, length: usize) {
    for i in 0..length {
        unsafe { into.add(i).write(RandomState::new().build_hasher().finish() as u8) };
    }
}

pub unsafe fn trellis_count(_name: *const u8, _length: usize, _n: u64) -> u32 {
    1
}

pub unsafe fn trellis_state_get(key: *const u8, key_length: usize, into: *mut u8, room: usize) -> i32 {
    STATE.with(|state| match state.borrow().get(unsafe { from_raw_parts(key, key_length) }) {
        Some(value) if !value.is_empty() => {
            unsafe { into.copy_from(value.as_ptr(), value.len().min(room)) };
            value.len() as i32
        }
        _ => -1,
    })
}

pub unsafe fn trellis_state_put(key: *const u8, key_length: usize, value: *const u8, length: usize) -> u32 {
    let key = unsafe { from_raw_parts(key, key_length) }.to_vec();
    STATE.with(|state| state.borrow_mut().insert(key, unsafe { from_raw_parts(value, length) }.to_vec()));
    1
}

/// Returns the response to every call of a host service.
fn failure() -> Vec<u8> {
    let mut frame = Vec::new();
    begin(&mut frame, 0, 0);
    Writer::new(&mut frame).nested(1, |w| w.bytes(1, b"a unit test has no host services"));
    end(&mut frame, 1);
    frame
}

pub unsafe fn trellis_host(_request: *const u8, _length: usize) -> usize {
    failure().len()
}

pub unsafe fn trellis_host_fetch(into: *mut u8) {
    let frame = failure();
    unsafe { into.copy_from(frame.as_ptr(), frame.len()) };
}
