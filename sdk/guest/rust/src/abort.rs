//! Failing a call with a message, which is how panics reach the broker.

use alloc::vec::Vec;
use core::panic::Location;

// Every broker provides AssemblyScript's abort, without a grant and without slower metering.
#[link(wasm_import_module = "env")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "abort")]
    fn trellis_abort(message: *const u16, file: *const u16, line: u32, column: u32);
}

/// The broker shows no more of a message.
const MAX_UNITS: usize = 4096;

/// A string as `abort` reads it: its size in bytes as a u32, then UTF-16.
struct Utf16(Vec<u16>);

impl Utf16 {
    fn new(text: &str) -> Self {
        let mut units = alloc::vec![0, 0];
        units.extend(text.encode_utf16().take(MAX_UNITS));
        units[0] = 2 * (units.len() - 2) as u16;
        Utf16(units)
    }

    fn address(&self) -> *const u16 {
        self.0[2..].as_ptr()
    }
}

/// Fails the current call with a message and its place in the source. The broker discards the instance.
///
/// With the default feature `std`, every panic does this. A `no_std` guest calls it in its panic handler.
pub fn abort(message: &str, location: Option<&Location>) -> ! {
    let message = Utf16::new(message);
    let file = Utf16::new(location.map_or("", Location::file));
    let line = location.map_or(0, Location::line);
    let column = location.map_or(0, Location::column);
    loop {
        // The broker does not return from this call.
        unsafe { trellis_abort(message.address(), file.address(), line, column) }
    }
}

/// Makes panics call [`abort`]. Without a hook, a panic only executes `unreachable`.
pub(crate) fn report_panics() {
    #[cfg(all(feature = "std", target_arch = "wasm32"))]
    std::panic::set_hook(alloc::boxed::Box::new(|info| {
        let literal = info.payload().downcast_ref::<&str>().copied();
        let formatted = info.payload().downcast_ref::<alloc::string::String>().map(|text| text.as_str());
        abort(literal.or(formatted).unwrap_or("panic"), info.location())
    }));
}
