package engine

import (
	"cmp"
	"slices"
)

// leadingParts returns the messages up to the first that is not Continued, and their total size.
func leadingParts(messages []Message) (parts []Message, size int) {
	for i := range messages {
		size += messages[i].size()
		if !messages[i].Continued {
			return messages[:i+1], size
		}
	}
	return messages, size
}

func setOutcomes(parts []Message, outcome Outcome) {
	for i := range parts {
		parts[i].Outcome = outcome
	}
}

// appendParts stores all new parts of a message in one write batch, or none. See Message.Continued.
func (a *appender) appendParts(parts []Message) error {
	if err := a.checkParts(parts); err != nil {
		return err
	}
	if outcome, found := a.receiptOutcome(&parts[0]); found {
		setOutcomes(parts, outcome)
		return nil
	}
	fresh, original := a.newParts(parts)
	if len(fresh) == 0 {
		setOutcomes(parts, Outcome{Seq: original, Duplicate: true})
		return nil
	}
	var whole Batch
	receipt := a.needsReceipt(&parts[0])
	if receipt {
		whole.Messages = append(whole.Messages, Message{Subject: parts[0].Receipt})
	}
	for i, m := range fresh {
		if err := a.checkLastID(m); err != nil {
			return err
		}
		checked := *m
		checked.Expect = Expect{}
		checked.Continued = i < len(fresh)-1
		whole.Messages = append(whole.Messages, checked)
	}
	a.appendAtomic(&whole)
	stored := whole.Messages[len(whole.Messages)-len(fresh):]
	last := stored[len(stored)-1].Outcome
	if last.Err != nil {
		return last.Err
	}
	setOutcomes(parts, Outcome{Seq: last.Seq}) // remains for the parts that were duplicates
	for i, m := range fresh {
		m.Header = stored[i].Header // a Deriver changes both
		m.Body = stored[i].Body
		m.Outcome = stored[i].Outcome
		m.Outcome.Receipt = receipt
	}
	return nil
}

// checkParts makes the checks that precede deduplication, against the stream as it is before the first part.
func (a *appender) checkParts(parts []Message) error {
	for i := range slices.Backward(parts) {
		if err := parts[i].Refusals[OnArrival]; err != nil {
			return err
		}
	}
	if a.stream.sealedLocked() {
		return ErrSealed
	}
	if bookmark := parts[len(parts)-1].Bookmark; bookmark != nil && a.stream.sourceOffsets.covers(bookmark) {
		return ErrSequence
	}
	for i := range parts {
		if err := cmp.Or(a.checkSequences(&parts[i]), parts[i].Refusals[AfterSequences]); err != nil {
			return err
		}
	}
	return nil
}

// newParts returns the parts that are no duplicates, and the original sequence of the first that is one. If all IDs are
// known the message is a retry, so its parts without an ID are duplicates too.
func (a *appender) newParts(parts []Message) (fresh []*Message, original uint64) {
	s := a.stream
	s.duplicates.Expire(s.windowStart(s.nextTime(a.now)))
	for i := range parts {
		m := &parts[i]
		var seq uint64
		if a.deduplicates(m) {
			seq = s.duplicates.Find(s.duplicates.Hash(m.ID))
		}
		if seq == 0 {
			fresh = append(fresh, m)
		}
		original = cmp.Or(original, seq)
	}
	if original != 0 && !slices.ContainsFunc(fresh, a.deduplicates) {
		return nil, original
	}
	return fresh, original
}
