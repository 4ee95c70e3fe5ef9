package online

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file finds the messages of a work queue that their consumer has moved past without a delivery, for example in a
// reset. Trellis keeps them, but nats-server takes them for acknowledged, and removes them.

// archivedProgress is a consumer with its state in a snapshot.
type archivedProgress struct {
	consumer *consumerInfo
	archived archivedConsumer
}

// hasFinished reports whether the consumer has selected a message, and neither awaits it nor has given it up.
func (p *archivedProgress) hasFinished(m *archive.Item) bool {
	state := &p.archived.State
	_, isPending := state.Pending[m.Seq]
	_, isGivenUp := state.Redelivered[m.Seq]
	return m.Seq <= state.Delivered.Stream && !isPending && !isGivenUp && p.consumer.selects(m.Name)
}

// scanWithConsumers is scan, and passes the consumers that move along with each message.
func (s *backStream) scanWithConsumers(ctx context.Context, take func(*archive.Item, []*archivedProgress)) error {
	return s.inBulk(ctx, func() error {
		var consumers []*archivedProgress
		for item, err := range s.account.from.snapshot(ctx, s.name, true) {
			switch {
			case err != nil:
				return err
			case item.Kind == archive.Consumer && s.original.consumer(item.Name) != nil:
				p := &archivedProgress{consumer: s.original.consumer(item.Name)}
				if err := json.Unmarshal(item.Document, &p.archived); err != nil {
					return finalf("consumer %q: %w", item.Name, err)
				}
				consumers = append(consumers, p)
			case item.Kind == archive.Message:
				take(item, consumers)
			}
		}
		return nil
	})
}

// examineSkipped adds a problem for each consumer that has such messages. examineSealed covers a sealed stream.
func (s *backStream) examineSkipped(ctx context.Context) error {
	var awaited uint64
	for _, i := range s.original.consumers {
		awaited += i.NumPending + uint64(i.NumAckPending)
	}
	allAwaited := awaited >= s.original.stream.State.Messages
	isOpenQueue := s.config.Retention == api.WorkQueueRetention && !s.config.Sealed
	if !isOpenQueue || len(s.original.consumers) == 0 || allAwaited {
		return nil
	}
	first, count := make(map[*consumerInfo]uint64), make(map[*consumerInfo]uint64)
	err := s.scanWithConsumers(ctx, func(m *archive.Item, consumers []*archivedProgress) {
		for _, p := range consumers {
			if p.hasFinished(m) {
				first[p.consumer] = cmp.Or(first[p.consumer], m.Seq)
				count[p.consumer]++
			}
		}
	})
	if err != nil {
		return err
	}
	for _, i := range s.original.consumers {
		if count[i] == 0 {
			continue
		}
		_, err := s.account.from.message(ctx, s.name, 0, map[string]any{"seq": first[i]})
		if errors.Is(err, api.ErrNoMessageFound) { // a running application has acknowledged it during the snapshot
			continue
		}
		if err != nil {
			return err
		}
		s.refuses("consumer %q has skipped %d messages from sequence %d on, which nats-server would remove: reset the "+
			"consumer to that sequence, or delete them", i.Name, count[i], first[i])
	}
	return nil
}
