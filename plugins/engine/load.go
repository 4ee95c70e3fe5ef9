package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// load reads all that the store has of a stream, but for consumers. If there is no checkpoint that fits, that is every message.
func (s *Stream) load(ctx context.Context) (contents, error) {
	c, err := s.gather(ctx, true)
	if !errors.Is(err, errCheckpoint) {
		return c, err
	}
	s.engine.log.Warn("All messages of a stream are read", "account", s.name.Account, "stream", s.name.Stream, "reason", err)
	if c, err = s.gather(ctx, false); err == nil {
		c.checkpoints.phase = checkpointsUnfit
	}
	return c, err
}

// gather is load with the help of checkpoints, or without it.
func (s *Stream) gather(ctx context.Context, checkpointed bool) (contents, error) {
	c := newContents(s.id)
	kept, revision, err := s.readDocument(ctx)
	if err != nil {
		return c, err
	}
	c.settings, c.config, c.revision = kept.Settings, kept.Config, revision
	c.settings.Store, c.destination = s.place, kept.To
	messages, err := s.logState(ctx, messagesLog)
	if err != nil {
		return c, err
	}
	s.noteLosses(&messages)
	from := uint64(1)
	if checkpointed {
		if from, err = s.recall(ctx, &c, &messages); err != nil {
			return c, err
		}
	}
	if err := s.readMessages(ctx, &c, from); err != nil {
		return c, err
	}
	c.state.Last = messages.Last
	if err := s.loadDeltas(ctx, &c); err != nil {
		return c, err
	}
	if c.state.Messages == 0 {
		c.state.First = c.state.Last + 1
	}
	if c.checkpoints.phase == checkpointsKept && !c.fits(&messages) {
		return c, errCheckpoint
	}
	return c, nil
}

// readMessages adds all messages from a sequence on. The first of them may be there already.
func (s *Stream) readMessages(ctx context.Context, c *contents, from uint64) error {
	var damage *storage.DamageError
	err := storage.EachRecord(ctx, &s.store, s.id.log(messagesLog), storage.Range{First: from}, func(page []storage.Record) error {
		for i := range page {
			r, size := &page[i], sizeOf(&page[i])
			if r.Seq > c.state.Last {
				c.add(r, size)
				continue
			}
			m, ok := c.index.get(r.Seq)
			if !ok || m.size != size || string(c.index.subjects.name(m.subject)) != string(r.Subject) {
				return fmt.Errorf("%w: message %d is another one", errCheckpoint, r.Seq)
			}
			c.state.LastTime = r.Time
		}
		return nil
	})
	if errors.As(err, &damage) && damage.Range.Last >= from { // the others are there nevertheless
		s.engine.log.Error("Messages are lost: the store cannot read them", "account", s.name.Account, "stream", s.name.Stream,
			"first", damage.Range.First, "last", damage.Range.Last, "error", err)
		return s.readMessages(ctx, c, damage.Range.Last+1)
	}
	return err
}

// fits tells whether the messages are as many, and as large, as those in the store. The checkpoints know of all that were there when they were written, and
// of those that have gone since; so whatever they might have missed shows here.
func (c *contents) fits(messages *storage.LogState) bool {
	bytes := uint64(0)
	for m := range c.index.messages(0, nil) {
		bytes += uint64(m.size &^ headerBit)
	}
	return c.state.Messages == messages.Count && (bytes == messages.Bytes || len(messages.Damage) > 0) && (messages.Count == 0 || c.state.First == messages.First) &&
		c.state.Last >= c.checkpoints.upTo
}

// readDocument reads what the store has of the stream besides its logs.
func (s *Stream) readDocument(ctx context.Context) (kept document, revision uint64, err error) {
	key := s.id.document()
	documents, err := s.store.Documents(ctx, key, append(s.id.document(), 0), 1)
	if err != nil {
		return kept, 0, err
	}
	if len(documents) == 0 {
		return kept, 0, fmt.Errorf("there is no document %q", key)
	}
	if err := json.Unmarshal(documents[0].Value, &kept); err != nil {
		return kept, 0, fmt.Errorf("document %q: %w", key, err)
	}
	s.spare.Store(&documents[0])
	return kept, documents[0].Revision, nil
}

// logState tells how one of the stream's logs stands.
func (s *Stream) logState(ctx context.Context, which byte) (storage.LogState, error) {
	logs, err := s.store.Logs(ctx, s.id.log(which), 1)
	if err != nil {
		return storage.LogState{}, err
	}
	if len(logs) == 0 || logs[0].ID != s.id.log(which) {
		return storage.LogState{}, fmt.Errorf("%w: %s", storage.ErrNoLog, s.name.label(which))
	}
	return logs[0].LogState, nil
}

// loadDeltas takes what the log of the index says.
func (s *Stream) loadDeltas(ctx context.Context, c *contents) error {
	return storage.EachRecord(ctx, &s.store, s.id.log(indexLog), storage.Range{First: 1}, func(page []storage.Record) error {
		for i := range page {
			c.deltas = page[i].Seq
			c.logged += len(page[i].Payload)
			if err := readDeltas(page[i].Payload, c.replay); err != nil {
				return fmt.Errorf("record %d: %w", c.deltas, err)
			}
		}
		return nil
	})
}

// takeOver makes what was loaded what the stream knows, together with its consumers.
func (s *Stream) takeOver(ctx context.Context, c contents) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.submitLocked() // what it has decided since it has stopped is refused
	s.contents, s.submitted, s.aged = c, c.state, 0
	s.index.aside = s.aside
	s.settling.mu.Lock()
	s.settling.committed, s.settling.position, s.settling.failed = c.state, s.position, nil
	s.settling.mu.Unlock()
	return s.rebuildConsumers(ctx)
}
