package delivery

// offerResult is the outcome of offering a message to one receiver or several.
type offerResult struct {
	accepted     bool   // by at least one receiver
	storedDenied bool   // a receiver's permissions deny the message's StoredSubject
	excess       string // why the message exceeds the limits of a peer, or empty
}

// skipped returns the outcome of passing over a receiver.
func skipped(reason skipReason) offerResult {
	return offerResult{storedDenied: reason == skipStoredDenied}
}

// merge returns o together with the outcome of a later offer.
func (o offerResult) merge(next offerResult) offerResult {
	o.accepted = o.accepted || next.accepted
	o.storedDenied = o.storedDenied || next.storedDenied
	if next.excess != "" {
		o.excess = next.excess
	}
	return o
}
