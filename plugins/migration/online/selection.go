package online

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// A last_per_subject consumer selects messages when it is created, and servers do not tell which. The new side selects
// again, among the messages that are older than the consumer. This file finds the cases in which the result may differ.

// checkSelections fails if the new side could give a consumer a superseded message, or leave out a selected one.
func (c *streamCopy) checkSelections(ctx context.Context, consumers []*consumerInfo) error {
	for _, i := range consumers {
		if !i.selectsLast() || c.original.config.MaxPerSubject == 1 || c.account.migration.ignores(i.Name) {
			continue
		}
		doubtful, err := c.lastInDoubt(ctx, i)
		if err != nil {
			return err
		}
		if doubtful > 0 {
			return finalf("servers do not tell whether the last_per_subject consumer %q has selected message %d, "+
				"which may have been superseded: let it finish the messages up to that one, or accept superseded "+
				"messages with --ignore %[1]s", i.Name, doubtful)
		}
	}
	return nil
}

func (i *consumerInfo) selectsLast() bool { return i.config.DeliverPolicy == api.DeliverLastPerSubject }

// creationBounds returns two times: messages before the first were in the stream when a consumer was created, and those
// from the second on were not.
func (s *streamInfo) creationBounds(i *consumerInfo) (earliest, latest time.Time) {
	var skew time.Duration
	if s.Cluster != nil && s.Cluster.Name != "" {
		skew = clockSkew
	}
	if s.config.Mirror != nil { // it keeps the upstream's times
		return time.Time{}, i.Created.Add(clockSkew)
	}
	return i.Created.Add(-skew), i.Created.Add(skew)
}

// mayLoseNewest reports whether a subject's newest message can leave the stream before its older ones.
func (s *streamInfo) mayLoseNewest() bool {
	return !s.config.DenyDelete || s.config.AllowMsgTTL || s.config.Retention != api.LimitsRetention
}

// lastInDoubt returns the highest sequence that a consumer has not finished and may or may not have selected, or 0.
// That is one before a gap, where its successor may have been, or one whose successor is about as old as the consumer.
func (c *streamCopy) lastInDoubt(ctx context.Context, i *consumerInfo) (uint64, error) {
	s, filters := c.original, i.config.Filters()
	earliest, latest := s.creationBounds(i)
	gapsMatter := s.gaps() > 0 && s.mayLoseNewest()
	if !gapsMatter && earliest.Equal(latest) {
		return 0, nil
	}
	finished := i.Delivered.Stream
	if i.NumAckPending > 0 {
		finished = i.AckFloor.Stream
	}
	var doubtful, lastGap uint64
	newest := make(map[string]uint64) // by subject
	expected := max(finished+1, s.first())
	r := reader{from: c.account.from, stream: s, next: expected, last: s.State.LastSeq}
	r.take = func(m *transfer.Message) error {
		if m.Seq > expected {
			lastGap = m.Seq - 1
		}
		expected = m.Seq + 1
		stored := time.Unix(0, m.Time)
		if !stored.Before(latest) {
			return errReadEnough
		}
		if !slices.ContainsFunc(filters, func(filter string) bool { return subject.Matches(filter, m.Subject) }) {
			return nil
		}
		if !stored.Before(earliest) {
			doubtful = max(doubtful, newest[string(m.Subject)])
		}
		newest[string(m.Subject)] = m.Seq
		return nil
	}
	switch err := r.run(ctx); {
	case errors.Is(err, errReadEnough):
	case err != nil:
		return 0, err
	case expected <= s.State.LastSeq:
		lastGap = s.State.LastSeq
	}
	for _, seq := range newest {
		if gapsMatter && seq < lastGap {
			doubtful = max(doubtful, seq)
		}
	}
	return doubtful, nil
}
