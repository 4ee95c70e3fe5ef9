// Package frame is the binary encoding of the messages, authentication attempts and records that pass between the
// broker and a plugin, whether a WASM guest or a process.
//
// A frame is a 16-byte header followed by items. An item is a fixed-size head with the lengths of its parts, followed
// by those parts. All integers are little-endian and unaligned, so an encoder only appends and a decoder reads item by
// item. There are four kinds of item. [Messages], [Answers] and [Records] are high-volume and need no allocation per
// item. [Fields] are numbered values that encode everything else. sdk/guest/README.md specifies every byte.
//
// The decoders do not trust their input: for any bytes, they return a value or an [Error]. The values point into the
// frame unless documented otherwise.
package frame
