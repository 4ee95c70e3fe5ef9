package api

import (
	"iter"
	"slices"

	"github.com/trellismq/trellis/core/subject"
)

// CheckWorkQueue returns an error if a work-queue stream cannot have this consumer beside others. Each message must go
// to only one consumer, which acknowledges it.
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

// CheckUnique returns an error if a message of a work-queue stream could match both this consumer and another.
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

// competes reports whether a message could match both consumers.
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
