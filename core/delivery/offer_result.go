package delivery

import "github.com/trellismq/trellis/core/delivery/withheld"

// offerResult is the outcome of offering a message to one receiver or several. With at most four fields and four words,
// the compiler keeps it in registers. Copying it in memory would cost a consumer a tenth of its rate.
type offerResult struct {
	offerFlags
	excess string           // why the message exceeds the limits of a peer, or empty
	denial *withheld.Report // for the consumer of a denied delivery, unless a receiver accepts that; or nil
}

type offerFlags struct {
	accepted       bool // by at least one receiver
	storedDenied   bool // a receiver's permissions deny the message's StoredSubject
	refusedCommand bool // a receiver would have got a delegated message as a command
}

// skipped returns the outcome of passing over a receiver.
func skipped(reason skipReason) offerResult {
	return offerResult{storedDenied: reason == skipStoredDenied, refusedCommand: reason == skipCommand}
}

// merge returns o together with the outcome of a later offer.
func (o offerResult) merge(next offerResult) offerResult {
	o.accepted = o.accepted || next.accepted
	o.storedDenied = o.storedDenied || next.storedDenied
	o.refusedCommand = o.refusedCommand || next.refusedCommand
	if next.excess != "" {
		o.excess = next.excess
	}
	if next.denial != nil {
		o.denial = next.denial
	}
	return o
}
