// Package renumber keeps the consumer sequences of a subscription without gaps.
//
// Ordered consumers, mirrors and sources take a gap or a repeat in the consumer sequence for a loss, and start again at
// the same message. So once a hook has dropped or split a delivery of a consumer without acknowledgements, the later
// ones are renumbered for that subscription. A failure leaves its gap, which makes the client ask again.
package renumber
