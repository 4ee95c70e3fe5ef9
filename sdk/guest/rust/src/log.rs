//! The broker's log. A module that uses it needs the grant `log`, and may write 100 lines per second.

#[cfg(all(feature = "std", not(target_arch = "wasm32")))]
use crate::native::trellis_log;

#[cfg(any(not(feature = "std"), target_arch = "wasm32"))]
#[link(wasm_import_module = "trellis")]
unsafe extern "C" {
    #[cfg_attr(target_arch = "wasm32", link_name = "log")]
    fn trellis_log(level: i32, text: *const u8, length: usize);
}

fn write(level: i32, text: &str) {
    unsafe { trellis_log(level, text.as_ptr(), text.len()) }
}

/// Logs a line that is shown when the broker logs at debug level.
pub fn debug(text: &str) {
    write(-4, text);
}

/// Logs a line.
pub fn info(text: &str) {
    write(0, text);
}

/// Logs a warning.
pub fn warn(text: &str) {
    write(4, text);
}

/// Logs an error.
pub fn error(text: &str) {
    write(8, text);
}
