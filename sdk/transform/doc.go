// Package transform is the contract between the broker and the drivers that rewrite messages in transit.
//
// A [Driver] describes itself and opens a [Transformer] from its settings. The host passes the transformer a [Batch] of
// messages from one source, in order. The transformer records a result for each message in an [Answer], in the same
// order: unchanged, replaced by one or more messages, dropped, or rejected with a reason. The driver's description
// declares what results depend on. If that is only the subject, the host caches the result, and calls the transformer
// once per subject instead of once per message.
//
// The caller owns the Batch and the Answer and reuses them, so a call allocates nothing. Both are flat: an Answer is a
// table of results and one buffer with copies of all their bytes, and never points into the transformer's memory. The
// contract is therefore the same when host and transformer share no memory.
package transform
