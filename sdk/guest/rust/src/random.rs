//! Random bytes from the broker. A module that uses them needs the grant `random`.

#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
use crate::native::trellis_random;

#[cfg(any(not(feature = "std"), target_arch = "wasm32"))]
#[link(wasm_import_module = "trellis")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "random")]
    fn trellis_random(into: *mut u8, length: usize);
}

/// Fills a buffer with random bytes. In a broker they are cryptographically secure, but not in a unit test.
pub fn fill(buffer: &mut [u8]) {
    unsafe { trellis_random(buffer.as_mut_ptr(), buffer.len()) }
}
