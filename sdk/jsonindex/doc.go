// Package jsonindex validates a JSON text in one pass and records where its values are, so that callers decode only the
// values that they need. A [Document] is reused, and parsing allocates nothing once it has grown.
//
// It accepts the texts that encoding/json accepts, within [MaxDepth] and [MaxValues], and decodes strings in the same
// way. Of several members with the same name, the last one counts.
//
// In a WASM module, it is many times faster than encoding/json. To change a value, copy the text around its
// [Value.Span]; examples/transform-orders/orders/mask.go does that.
package jsonindex
