package online

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// A delivered message stays pending when its consumer's filter changes. Servers report neither pending sequences nor
// earlier filters, so the new side goes by the present filter. This file finds cases in which it would miss a message.

// maxCountedMatches limits the look-ups for one consumer.
const maxCountedMatches = 4096

// checkFilters fails if the new side could leave out a message that was delivered under an earlier filter.
func (c *streamCopy) checkFilters(ctx context.Context, consumers []*consumerInfo) error {
	return each(consumers, func(i *consumerInfo) error {
		if !i.awaitsClientAcks() || c.account.migration.ignores(i.Name) {
			return nil
		}
		if err := c.checkNarrowed(ctx, i); err != nil {
			return err
		}
		return c.checkFirstDelivery(ctx, i)
	})
}

func (i *consumerInfo) awaitsClientAcks() bool {
	return i.NumAckPending > 0 && i.config.AckPolicy != api.AckFlowControl
}

func (i *consumerInfo) matches(m *transfer.Message) bool {
	filters := i.config.Filters()
	return len(filters) == 0 ||
		slices.ContainsFunc(filters, func(f string) bool { return subject.Matches(f, m.Subject) })
}

// checkNarrowed fails if a consumer has more pending messages than its filter explains.
func (c *streamCopy) checkNarrowed(ctx context.Context, i *consumerInfo) error {
	if len(i.config.Filters()) == 0 {
		return nil
	}
	wanted := min(i.NumAckPending, maxCountedMatches)
	matching, err := c.countMatches(ctx, i, wanted)
	if err != nil || matching == wanted {
		return err
	}
	var excluded uint64
	err = c.readAboveFloor(ctx, i, func(m *transfer.Message) error {
		if i.matches(m) {
			return nil
		}
		excluded = m.Seq
		return errReadEnough
	})
	if err != nil || excluded == 0 {
		return err
	}
	// Acknowledgements and limits may have removed messages during the count.
	current := api.ConsumerResponse{ConsumerInfo: new(api.ConsumerInfo)}
	err = c.account.from.call(ctx, fmt.Sprintf("CONSUMER.INFO.%s.%s", c.name, i.Name), nil, &current)
	if errors.Is(err, api.ErrConsumerNotFound) {
		return nil
	}
	if err != nil || current.Delivered.Stream != i.Delivered.Stream || current.NumAckPending <= matching {
		return err
	}
	return finalf("the consumer %q has unacknowledged messages from an earlier filter, perhaps message %d: let it "+
		"finish them, or accept that they are not delivered again with --ignore %[1]s", i.Name, excluded)
}

// countMatches counts up to limit messages that match a consumer's filter, between its ack floor and last delivery.
func (c *streamCopy) countMatches(ctx context.Context, i *consumerInfo, limit int) (int, error) {
	seen := make(map[uint64]bool) // filters may overlap
	for _, filter := range i.config.Filters() {
		for after := i.AckFloor.Stream; len(seen) < limit; {
			m, err := c.firstMatch(ctx, []string{filter}, after+1)
			if err != nil {
				return 0, err
			}
			if m == nil || m.Seq > i.Delivered.Stream {
				break
			}
			seen[m.Seq] = true
			after = m.Seq
		}
	}
	return len(seen), nil
}

// checkFirstDelivery fails if the first message of a consumer with deliver_policy last is pending, and could be the
// last one of any of several subjects.
func (c *streamCopy) checkFirstDelivery(ctx context.Context, i *consumerInfo) error {
	if i.config.DeliverPolicy != api.DeliverLast || i.AckFloor.Consumer > 0 {
		return nil
	}
	var firstSubject string
	var severalSubjects bool
	var sinceCreation uint64
	err := c.readAboveFloor(ctx, i, func(m *transfer.Message) error {
		switch {
		case !i.matches(m):
		case m.Time >= i.Created.UnixNano():
			sinceCreation++
		case firstSubject == "":
			firstSubject = string(m.Subject)
		case firstSubject != string(m.Subject):
			severalSubjects = true
		}
		return nil
	})
	startsAtFloor := sinceCreation >= i.Delivered.Consumer // the new side then sees that the filter was widened
	if err != nil || !severalSubjects || startsAtFloor {
		return err
	}
	return finalf("servers do not tell whether the consumer %q got its first message under an earlier filter: let it "+
		"acknowledge that message, or confirm with --ignore %[1]s that its filter has not changed", i.Name)
}

// readAboveFloor reads the messages between a consumer's ack floor and its last delivery, or until errReadEnough.
func (c *streamCopy) readAboveFloor(ctx context.Context, i *consumerInfo, take func(*transfer.Message) error) error {
	s := c.original
	r := reader{
		from: c.account.from, stream: s, take: take,
		next: max(i.AckFloor.Stream+1, s.first()), last: i.Delivered.Stream,
	}
	err := r.run(ctx)
	if errors.Is(err, errReadEnough) {
		return nil
	}
	return err
}

// unverifiedFilters names the consumers for which checkNarrowed proves nothing, as it counts acknowledged messages.
func (c *streamCopy) unverifiedFilters() []string {
	var names []string
	for _, i := range c.consumers {
		if i.awaitsClientAcks() && len(i.config.Filters()) > 0 && c.unackedOf(i) == nil {
			names = append(names, i.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: that the unacknowledged messages of %q match their present filters", c, names)}
}
