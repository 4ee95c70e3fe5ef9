package transform

import (
	"cmp"
	"errors"
	"fmt"
)

// Validate returns an error if the description is incomplete or inconsistent.
func (d *Description) Validate() error {
	switch {
	case d.Name == "":
		return errors.New("no name: set Name in the description")
	case d.Hooks == 0:
		return errors.New("no hooks: set Hooks in the description, for example to OnPublish")
	case d.Hooks&^allHooks != 0:
		return fmt.Errorf("hooks %#x: want one or more known hooks", uint8(d.Hooks))
	case d.Reads&^allParts != 0, d.Writes&^writable != 0:
		return fmt.Errorf("reads %#x and writes %#x: want parts of a message", uint8(d.Reads), uint8(d.Writes))
	case d.Expansion < 0 || d.Expansion > MaxExpansion:
		return fmt.Errorf("expansion %d: want 0 to %d", d.Expansion, MaxExpansion)
	case d.Dependence > OnSubjectAndRandom, d.State > Stateful:
		return fmt.Errorf("%s, state %d: unknown", d.Dependence, d.State)
	case d.Dependence == OnMessage:
		return nil
	case d.Reads&^cacheable != 0 || d.Writes&^Subject != 0:
		return fmt.Errorf("depends on the %s, but reads %s and writes %s", d.Dependence, d.Reads, d.Writes)
	case d.Effects || d.State != Stateless:
		return fmt.Errorf("depends on the %s, but has state or effects", d.Dependence)
	}
	return nil
}

// Most returns the maximum number of messages that may replace one message.
func (d *Description) Most() int { return max(d.Expansion, 1) }

// Errors that [Description.Check] finds in an answer.
var (
	ErrUnanswered  = errors.New("left messages without a result")
	ErrTooMany     = errors.New("returned more results than messages")
	ErrShares      = errors.New("shares of alternatives do not add up")
	ErrAlternative = errors.New("returned alternatives without declaring subject+random")
	ErrExpansion   = errors.New("returned more messages than its declared expansion")
	ErrUndeclared  = errors.New("changed a part that it does not declare in writes")
)

var errStrayPublication = errors.New("published for a message that is not in the batch")

// Check verifies a driver's answer for n messages against the description. It voids each result that violates the
// description (see [Answer.Void]), and returns the first error.
func (d *Description) Check(answer *Answer, n int) error {
	var first error
	if answer.Answered() > n {
		answer.Reset() // the results cannot be matched to messages
		return ErrTooMany
	}
	if answer.hasStrayPublication(n) {
		answer.Reset() // any message may lack its publication
		return errStrayPublication
	}
	for i := range answer.Answered() {
		if err := d.check(answer, i); err != nil {
			answer.Void(i)
			first = cmp.Or(first, err)
		}
	}
	if answer.Answered() < n && !answer.Yielded() {
		first = cmp.Or(first, ErrUnanswered)
	}
	return first
}

// check verifies the result for one message against the description.
func (d *Description) check(answer *Answer, message int) error {
	shares := 0
	alternatives := answer.entries[answer.messages[message].from:answer.messages[message].to]
	for i := range alternatives {
		e := &alternatives[i]
		if e.share <= 0 {
			return ErrShares
		}
		shares += e.share
		if e.changes.to-e.changes.from > d.Most() {
			return ErrExpansion
		}
		if (e.once || len(alternatives) > 1) && d.Dependence != OnSubjectAndRandom {
			return ErrAlternative
		}
		for j := e.changes.from; j < e.changes.to; j++ {
			if answer.changes[j].parts&^d.Writes != 0 {
				return ErrUndeclared
			}
		}
	}
	if shares != Whole {
		return ErrShares
	}
	return nil
}
