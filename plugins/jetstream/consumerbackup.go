package jetstream

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// consumerBackup is a consumer as the copy of a stream has it.
type consumerBackup struct {
	Config api.ConsumerConfig  `json:"config"`
	State  consumerBackupState `json:"state"`
}

type consumerBackupState struct {
	Delivered   backupPosition            `json:"delivered"`
	Floor       backupPosition            `json:"ack_floor"`
	Pending     map[uint64]backupDelivery `json:"pending,omitempty"`     // by sequence
	Redelivered map[uint64]uint64         `json:"redelivered,omitempty"` // how often again, by sequence; also of what was given up
}

type backupPosition struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// backupDelivery has the names that other servers have given its members.
type backupDelivery struct {
	Sequence  uint64 // of the delivery
	Timestamp int64  // Unix ns
}

// backup returns the document of each consumer that belongs into a copy of the stream up to a sequence, by name.
func (s *consumers) backup(last uint64) (names []string, documents [][]byte, err error) {
	for _, c := range s.listed() {
		known := c.engine.Backup(last)
		b := consumerBackup{Config: *c.config.Load()}
		b.State.Delivered, b.State.Floor = backupPosition(known.Delivered), backupPosition(known.Floor)
		b.State.Pending, b.State.Redelivered = make(map[uint64]backupDelivery), make(map[uint64]uint64)
		for _, u := range known.Unsettled {
			if !u.GivenUp {
				b.State.Pending[u.Seq] = backupDelivery{u.Position, u.Given.UnixNano()}
			}
			if u.Attempts > 1 {
				b.State.Redelivered[u.Seq] = uint64(u.Attempts - 1)
			}
		}
		document, err := json.Marshal(&b)
		if err != nil {
			return nil, nil, fmt.Errorf("consumer %q: %w", c.name, err)
		}
		names, documents = append(names, c.name), append(documents, document)
	}
	return names, documents, nil
}

// restore makes a consumer of the document in a copy of the stream, and lets it deliver.
func (s *consumers) restore(ctx context.Context, name string, document []byte) error {
	var b consumerBackup
	if err := json.Unmarshal(document, &b); err != nil {
		return fmt.Errorf("consumer %q: %w", name, err)
	}
	b.Config.Name = name
	place := s.stream.consumerPlace()
	if err := b.Config.Complete(place, false); err != nil {
		return err
	}
	if err := cmp.Or(checkStorable(&b.Config), b.Config.Check(place)); err != nil {
		return fmt.Errorf("consumer %q: %w", name, err)
	}
	b.Config.Stamp()
	s.changing.Lock()
	defer s.changing.Unlock()
	kept := consumerDocument{Created: time.Unix(0, s.stream.now()).UTC(), Config: b.Config}
	e, err := s.stream.engine.RestoreConsumer(ctx, name, settings(&b.Config, s.stream.volatile()), kept.encode(), b.State.progress())
	if err != nil {
		return err
	}
	c := newConsumer(s.stream, e, &kept)
	s.add(c)
	return c.serve()
}

// progress is the state as the engine has it.
func (s *consumerBackupState) progress() engine.ConsumerBackup {
	p := engine.ConsumerBackup{Delivered: engine.Position(s.Delivered), Floor: engine.Position(s.Floor)}
	for seq, d := range s.Pending {
		p.Unsettled = append(p.Unsettled, engine.Unsettled{Seq: seq, Position: d.Sequence, Given: time.Unix(0, d.Timestamp), Attempts: 1 + int(s.Redelivered[seq])})
	}
	for seq, again := range s.Redelivered {
		if _, pending := s.Pending[seq]; !pending { // nobody knows any more which delivery that was
			p.Unsettled = append(p.Unsettled, engine.Unsettled{Seq: seq, Position: 1, Attempts: 1 + int(again), GivenUp: true})
		}
	}
	return p
}
