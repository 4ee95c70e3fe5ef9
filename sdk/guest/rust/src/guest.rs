//! The entry points that the broker calls. The functions that the crate's macros export delegate to these.

use crate::abort::report_panics;
use crate::fields::{Fields, Writer};
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::UnsafeCell;

/// A value that persists between calls.
pub struct Cell<T>(UnsafeCell<T>);

// A guest has one thread, and the broker makes one call at a time.
unsafe impl<T> Sync for Cell<T> {}

impl<T> Cell<T> {
    /// Makes a cell.
    pub const fn new(value: T) -> Self {
        Cell(UnsafeCell::new(value))
    }

    /// Returns the value.
    ///
    /// # Safety
    /// No other reference may exist: each exported function calls this once.
    #[allow(clippy::mut_from_ref)]
    pub unsafe fn get(&self) -> &mut T {
        unsafe { &mut *self.0.get() }
    }
}

/// The request that the broker writes, and the response that it reads.
pub struct Buffer {
    question: Vec<u8>,
    answer: Vec<u8>,
}

impl Buffer {
    /// Makes an empty buffer.
    #[allow(clippy::new_without_default)] // only statics are made, which need a const fn
    pub const fn new() -> Self {
        Buffer { question: Vec::new(), answer: Vec::new() }
    }

    /// Reserves room for a request and returns its address.
    pub fn reserve(&mut self, size: usize) -> *mut u8 {
        if self.question.len() < size {
            self.question.resize(size, 0);
        }
        self.question.as_mut_ptr()
    }

    /// Handles the request of that size and returns the address of the response.
    pub fn answer(&mut self, size: usize, answer: impl FnOnce(&[u8], &mut Vec<u8>)) -> *const u8 {
        self.answer.clear();
        answer(&self.question[..size], &mut self.answer);
        self.answer.as_ptr()
    }
}

/// The size of the header of a frame.
pub const HEADER: usize = 16;

const VERSION: u8 = 1;

/// Begins a frame.
pub fn begin(out: &mut Vec<u8>, kind: u8, call: u16) {
    out.extend_from_slice(&[0, 0, 0, 0, VERSION, kind, call as u8, (call >> 8) as u8, 0, 0, 0, 0, 0, 0, 0, 0]);
}

/// Completes a frame of `count` items.
pub fn end(out: &mut [u8], count: u32) {
    let size = out.len() as u32;
    out[0..4].copy_from_slice(&size.to_le_bytes());
    out[8..12].copy_from_slice(&count.to_le_bytes());
}

/// Reads a little-endian u32.
pub fn number(b: &[u8], at: usize) -> usize {
    u32::from_le_bytes([b[at], b[at + 1], b[at + 2], b[at + 3]]) as usize
}

/// A driver's handler for all calls except message batches.
pub trait Served: Sized {
    /// Opens the driver with its settings.
    fn open(settings: &[u8]) -> Result<Self, String>;
    /// Handles a call.
    fn answer(&mut self, call: u16, question: Fields, reply: &mut Writer) -> Result<(), String>;
}

const KIND_FIELDS: u8 = 4;
const CALL_OPEN: u16 = 2;
const FIELD_SETTINGS: u16 = 3;
const FIELD_FAILURE: u16 = 1;

/// Dispatches any call except a message batch.
pub fn call<T: Served>(served: &mut Option<T>, question: &[u8], out: &mut Vec<u8>) {
    let call = u16::from_le_bytes([question[6], question[7]]);
    let fields = Fields::new(&question[HEADER..]);
    begin(out, KIND_FIELDS, call);
    let mut reply = Writer::new(out);
    let done = match (call, served.as_mut()) {
        (CALL_OPEN, _) => {
            report_panics();
            T::open(fields.bytes(FIELD_SETTINGS)).map(|opened| *served = Some(opened))
        }
        (_, Some(open)) => open.answer(call, fields, &mut reply),
        (_, None) => Err(String::from("the driver is not open")),
    };
    if let Err(reason) = done {
        reply.nested(FIELD_FAILURE, |failure| failure.bytes(1, reason.as_bytes()));
    }
    let count = reply.count();
    end(out, count);
}

/// Defines the exports that every guest has.
#[doc(hidden)]
#[macro_export]
macro_rules! guest {
    ($served:ty, $manifest:expr) => {
        static TRELLIS_BUFFER: $crate::Cell<$crate::Buffer> = $crate::Cell::new($crate::Buffer::new());
        static TRELLIS_SERVED: $crate::Cell<Option<$served>> = $crate::Cell::new(None);

        #[used]
        #[cfg_attr(target_arch = "wasm32", unsafe(link_section = "trellis.manifest"))]
        static TRELLIS_MANIFEST: [u8; $manifest.len()] = unsafe { *($manifest.as_ptr() as *const [u8; $manifest.len()]) };

        #[unsafe(no_mangle)]
        extern "C" fn trellis_abi_1() {}

        #[unsafe(no_mangle)]
        extern "C" fn trellis_buffer(size: usize) -> *mut u8 {
            unsafe { TRELLIS_BUFFER.get() }.reserve(size)
        }

        #[unsafe(no_mangle)]
        extern "C" fn trellis_call(size: usize) -> *const u8 {
            unsafe { TRELLIS_BUFFER.get() }.answer(size, |question, out| $crate::call(unsafe { TRELLIS_SERVED.get() }, question, out))
        }
    };
}
