//! Counters that the broker shows in `/pluginz` and `/metrics`. A module that uses them needs the grant `metrics`.

#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
use crate::native::trellis_count;

#[cfg(any(not(feature = "std"), target_arch = "wasm32"))]
#[link(wasm_import_module = "trellis")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "count")]
    fn trellis_count(name: *const u8, length: usize, n: u64) -> u32;
}

/// Adds `n` to a counter. Its name has at most 64 lower-case letters, digits and underscores, and starts with a
/// letter. Returns false for an invalid name, and for a new name if there are already 100.
pub fn count(name: &str, n: u64) -> bool {
    unsafe { trellis_count(name.as_ptr(), name.len(), n) != 0 }
}
