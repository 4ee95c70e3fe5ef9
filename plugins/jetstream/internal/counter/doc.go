// Package counter implements counter streams. Each subject is a counter of arbitrary size: a publisher sends an
// increment in the header Nats-Incr, and the stream stores the new total as the body {"val":"..."}.
//
// The engine computes that body while the stream is locked and cannot read from the store then. [Loader.Prepare]
// therefore reads the previous total before the message is appended.
package counter
