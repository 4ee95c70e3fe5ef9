package online

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file finds the messages of a work queue that their consumer has moved past without a delivery, for example in a
// reset. Trellis keeps them, but nats-server takes them for acknowledged, and removes them.

// skippedJobs are those of one consumer.
type skippedJobs struct {
	consumer     *consumerInfo
	archived     archivedConsumer
	first, count uint64
}

func (j *skippedJobs) add(m *archive.Item) {
	state := &j.archived.State
	_, isPending := state.Pending[m.Seq]
	_, isGivenUp := state.Redelivered[m.Seq]
	if m.Seq > state.Delivered.Stream || isPending || isGivenUp || !j.consumer.selects(m.Name) {
		return
	}
	if j.count == 0 {
		j.first = m.Seq
	}
	j.count++
}

// examineSkipped adds a problem for each consumer that has such messages.
func (s *backStream) examineSkipped(ctx context.Context) error {
	var awaited uint64
	for _, i := range s.original.consumers {
		awaited += i.NumPending + uint64(i.NumAckPending)
	}
	allAwaited := awaited >= s.original.stream.State.Messages
	if s.config.Retention != api.WorkQueueRetention || len(s.original.consumers) == 0 || allAwaited {
		return nil
	}
	var all []*skippedJobs
	err := s.inBulk(ctx, func() (err error) {
		all, err = s.scanSkipped(ctx)
		return err
	})
	if err != nil {
		return err
	}
	for _, j := range all {
		if j.count == 0 {
			continue
		}
		_, err := s.account.from.message(ctx, s.name, 0, map[string]any{"seq": j.first})
		if errors.Is(err, api.ErrNoMessageFound) { // a running application has acknowledged it during the snapshot
			continue
		}
		if err != nil {
			return err
		}
		s.problems = append(s.problems, fmt.Sprintf("consumer %q has skipped %d messages from sequence %d on, which "+
			"nats-server would remove: reset the consumer to that sequence, or delete them",
			j.consumer.Name, j.count, j.first))
	}
	return nil
}

func (s *backStream) scanSkipped(ctx context.Context) (all []*skippedJobs, _ error) {
	for item, err := range s.account.from.snapshot(ctx, s.name, true) {
		switch {
		case err != nil:
			return nil, err
		case item.Kind == archive.Consumer && s.original.consumer(item.Name) != nil:
			j := &skippedJobs{consumer: s.original.consumer(item.Name)}
			if err := json.Unmarshal(item.Document, &j.archived); err != nil {
				return nil, finalf("consumer %q: %w", item.Name, err)
			}
			all = append(all, j)
		case item.Kind == archive.Message:
			for _, j := range all {
				j.add(item)
			}
		}
	}
	return all, nil
}
