package online

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file keeps the placeholders of a copy until each replica has them, and then removes them.

// defersFilter reports whether a consumer must be restored with a filter that matches nothing. Otherwise, the leader
// of a work queue treats a placeholder as acknowledged, and removes it before the followers have it.
func (s *backStream) defersFilter(i *consumerInfo) bool {
	isReplicatedQueue := s.config.Retention == api.WorkQueueRetention && s.config.Replicas > 1
	return isReplicatedQueue && slices.ContainsFunc(s.sources.placeholders, func(m archive.Item) bool {
		return i.selects(m.Name)
	})
}

// restoreFilters gives those consumers their own filters.
func (s *backStream) restoreFilters(ctx context.Context) error {
	for _, i := range s.original.consumers {
		if !s.defersFilter(i) {
			continue
		}
		// An update would fail for good while the consumer is not assigned. This request is repeated.
		if err := s.account.to.call(ctx, "CONSUMER.INFO."+s.name+"."+i.Name, nil, nil); err != nil {
			return err
		}
		request := map[string]any{"stream_name": s.name, "action": "update", "config": new(s.consumerConfig(i.config))}
		if err := s.account.to.call(ctx, "CONSUMER.CREATE."+s.name+"."+i.Name, request, nil); err != nil {
			return err
		}
	}
	return nil
}

// removePlaceholders waits until each replica has stored them. One that catches up later would lack the positions.
func (s *backStream) removePlaceholders(ctx context.Context) error {
	if len(s.sources.placeholders) == 0 {
		return nil
	}
	if err := s.onEachReplica(ctx, s.awaitRestored); err != nil {
		return err
	}
	for _, m := range s.sources.placeholders {
		if err := s.persist(ctx, func(ctx context.Context) error { return s.remove(ctx, m.Seq) }); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes a placeholder, unless it is gone.
func (s *backStream) remove(ctx context.Context, seq uint64) error {
	to := s.account.to
	_, err := to.message(ctx, s.name, 0, map[string]any{"seq": seq})
	if errors.Is(err, api.ErrNoMessageFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return to.call(ctx, "STREAM.MSG.DELETE."+s.name, map[string]any{"seq": seq, "no_erase": true}, nil)
}
