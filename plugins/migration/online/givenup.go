package online

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// A work queue or an interest stream keeps a message that has reached a consumer's max_deliver. Servers do not tell
// which those are, so this file infers them: they are the messages that are left below all consumers.

func (i *consumerInfo) mayHaveGivenUp() bool { return transfer.MayHaveGivenUp(i.migrated()) }

// finishedTo returns the sequence up to which the consumer waits for no message of a stream that ends at last.
func (i *consumerInfo) finishedTo(last uint64) uint64 {
	switch {
	case i.NumAckPending > 0:
		return i.AckFloor.Stream
	case i.NumPending > 0:
		return i.Delivered.Stream
	}
	return last
}

// settled sums up some consumers, if the stream may retain messages that they have given up.
func (c *streamCopy) settled(consumers []*consumerInfo) *transfer.Settled {
	all := &transfer.Settled{Floor: c.original.State.LastSeq}
	var needed, uncounted bool
	for _, i := range consumers {
		all.Floor = min(all.Floor, i.finishedTo(all.Floor))
		needed = needed || i.NumRedelivered > 0 || i.mayHaveGivenUp()
		if i.mayHaveGivenUp() {
			all.Redelivered += i.NumRedelivered
			uncounted = uncounted || i.config.MaxDeliver == 1
		}
	}
	if uncounted {
		all.Redelivered = -1
	}
	if !needed || c.original.config.Retention == api.LimitsRetention {
		return nil
	}
	return all
}

// checkGivenUp fails if a message that is kept for a slower consumer may also have been given up by a faster one. The
// new side would have to keep it for ever, or to delete it on a guess.
func (c *streamCopy) checkGivenUp(ctx context.Context, consumers []*consumerInfo) error {
	all := c.settled(consumers)
	if all == nil || len(consumers) < 2 || c.original.config.Retention != api.InterestRetention {
		return nil
	}
	for _, i := range consumers {
		end := min(i.finishedTo(c.original.State.LastSeq), i.Delivered.Stream)
		if !i.mayHaveGivenUp() || end <= all.Floor {
			continue
		}
		first, err := c.firstMatch(ctx, i.config.Filters(), all.Floor+1)
		if err != nil {
			return err
		}
		if first == nil || first.Seq > end {
			continue
		}
		explained, err := c.explainsRedeliveries(ctx, all)
		if err != nil || explained {
			return err
		}
		return finalf("servers do not tell whether the consumer %q has acknowledged message %d or has given it up at "+
			"max_deliver: let the other consumers finish all messages up to %d; on a busy stream, stop its publishers",
			i.Name, first.Seq, end)
	}
	return nil
}

// firstMatch returns the original's first message from some sequence on that matches filters, or nil.
func (c *streamCopy) firstMatch(ctx context.Context, filters []string, from uint64) (*transfer.Message, error) {
	if len(filters) == 0 {
		filters = []string{">"}
	}
	var first *transfer.Message
	for _, filter := range filters {
		request := map[string]any{"seq": from, "next_by_subj": filter}
		m, err := c.account.from.message(ctx, c.name, uint64(c.largest), request)
		if errors.Is(err, api.ErrNoMessageFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if first == nil || m.Seq < first.Seq {
			first = m
		}
	}
	return first, nil
}

// explainsRedeliveries reports whether the messages below all consumers are as many as they can have given up.
func (c *streamCopy) explainsRedeliveries(ctx context.Context, all *transfer.Settled) (bool, error) {
	if all.Redelivered < 0 {
		return false, nil
	}
	var count int
	r := reader{from: c.account.from, stream: c.original, next: max(c.original.first(), 1), last: all.Floor}
	r.take = func(*transfer.Message) error {
		count++
		return nil
	}
	err := r.run(ctx)
	return count >= all.Redelivered, err
}
