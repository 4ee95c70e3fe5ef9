package api

import (
	"iter"
	"slices"

	"github.com/trellismq/trellis/core/subject"
)

// CheckWorkQueue tells why a work-queue stream does not take a consumer beside others: each message is for one
// consumer only, which acknowledges it.
func (c *ConsumerConfig) CheckWorkQueue(others iter.Seq[*ConsumerConfig]) error {
	switch {
	case c.Direct || c.Sourcing:
		return nil
	case c.AckPolicy != AckExplicit && c.AckPolicy != AckFlowControl:
		return ErrConsumerWQRequiresExplicitAck
	case c.DeliverPolicy != DeliverAll:
		return ErrConsumerWQConsumerNotDeliverAll
	}
	return c.CheckUnique(others)
}

// CheckUnique tells whether a message of a work-queue stream could be for the consumer and for another one.
func (c *ConsumerConfig) CheckUnique(others iter.Seq[*ConsumerConfig]) error {
	for other := range others {
		if !other.Direct && !other.Sourcing && c.competes(other) {
			if len(c.Filters()) == 0 {
				return ErrConsumerWQMultipleUnfiltered
			}
			return ErrConsumerWQConsumerNotUnique
		}
	}
	return nil
}

// competes reports whether some message could be for both consumers.
func (c *ConsumerConfig) competes(other *ConsumerConfig) bool {
	mine, theirs := c.Filters(), other.Filters()
	if len(mine) == 0 || len(theirs) == 0 {
		return true
	}
	if len(mine) > len(theirs) {
		mine, theirs = theirs, mine
	}
	var fewer subject.Tree[struct{}]
	for _, filter := range mine {
		fewer.Set(filter, struct{}{})
	}
	return slices.ContainsFunc(theirs, func(filter string) bool { return intersectsAny(&fewer, filter) })
}
