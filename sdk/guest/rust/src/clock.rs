//! The broker's clock. A module that uses it needs the grant `clock`.

use core::time::Duration;

#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
use crate::native::trellis_clock;

#[cfg(any(not(feature = "std"), target_arch = "wasm32"))]
#[link(wasm_import_module = "trellis")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "clock")]
    fn trellis_clock() -> u64;
}

/// Returns the time since 1970. `std::time::SystemTime::now` panics in a guest.
pub fn now() -> Duration {
    Duration::from_nanos(unsafe { trellis_clock() })
}
