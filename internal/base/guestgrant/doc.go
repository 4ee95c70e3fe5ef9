// Package guestgrant words the error for a WASM module that lacks grants. The remedy depends on the place: a
// configuration needs a line, and a command needs a flag.
package guestgrant
