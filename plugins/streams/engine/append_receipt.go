package engine

// receiptOutcome returns the outcome of a message whose receipt is already in the stream.
func (a *appender) receiptOutcome(m *Message) (outcome Outcome, found bool) {
	if len(m.Receipt) == 0 {
		return outcome, false
	}
	seq := a.stream.index.LastOf(m.Receipt)
	return Outcome{Seq: seq + 1, Duplicate: true, Receipt: true}, seq != 0
}

// needsReceipt reports whether a message asks for a receipt, and the stream would keep both.
func (a *appender) needsReceipt(m *Message) bool {
	if len(m.Receipt) == 0 || m.Seq != 0 || m.Deriver != nil {
		return false
	}
	next := a.stream.state.Last + 1
	return !a.unwanted(m, next+1) && !a.unwanted(&Message{Subject: m.Receipt}, next)
}

// appendWithReceipt stores the receipt of a message and then the message, or neither.
func (a *appender) appendWithReceipt(m *Message) Outcome {
	pair := Batch{Messages: []Message{{Subject: m.Receipt}, *m}}
	a.appendAtomic(&pair)
	outcome := pair.Messages[1].Outcome
	outcome.Receipt = outcome.Err == nil
	return outcome
}
