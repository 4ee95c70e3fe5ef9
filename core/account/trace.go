package account

import "math/rand/v2"

// Trace configures the tracing of an account's messages that have a traceparent header (client protocol, message
// tracing).
type Trace struct {
	Destination string // a subject of the account
	Sampling    int    // in percent, 1 to 100
}

// Trace returns the account's trace settings, or nil.
func (a *Account) Trace() *Trace { return a.definition.Load().Trace }

// Chosen makes the random sampling decision for one message.
func (t *Trace) Chosen() bool { return rand.IntN(wholeSampling) < t.Sampling }

const wholeSampling = 100
