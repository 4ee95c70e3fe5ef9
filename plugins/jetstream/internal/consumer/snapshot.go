package consumer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Snapshot is one consumer in the snapshot of a stream.
type Snapshot struct {
	Name     string
	Document []byte // JSON in the format that nats-server uses
	// MaxConsumers is the limit that the consumer's stream had, or 0. A restore applies only a lower one.
	MaxConsumers int
}

// snapshotDocument is the decoded form of Snapshot.Document.
type snapshotDocument struct {
	Config api.ConsumerConfig `json:"config"`
	State  snapshotState      `json:"state"`
}

// snapshotState is a consumer's ack state. Its maps are keyed by stream sequence.
type snapshotState struct {
	Delivered snapshotPosition           `json:"delivered"`
	AckFloor  snapshotPosition           `json:"ack_floor"`
	Pending   map[uint64]snapshotPending `json:"pending,omitempty"`
	// Redelivered counts the deliveries after the first, also of messages that reached max_deliver.
	Redelivered map[uint64]uint64 `json:"redelivered,omitempty"`
	// Held has the number of deliveries, usually 0, of each message that order per key holds back. Those are in Pending
	// too, so that nats-server delivers them.
	Held map[uint64]uint64 `json:"trellis_held,omitempty"`
	// DeadLetters has the messages that wait to be stored as dead letters. Those are in Redelivered too, so that
	// nats-server keeps them. It is nil if the consumer has no dead letters, or if an earlier release has written it.
	DeadLetters map[uint64]snapshotDeadLetter `json:"trellis_dead_letters,omitzero"`
	// FormerFilters is as in the engine's settings.
	FormerFilters []string `json:"trellis_former_filters,omitempty"`
	// Passed is the last sequence that the consumer has ruled out, if that is above the delivered one. A wider filter
	// does not go back to those messages.
	Passed uint64 `json:"trellis_passed,omitempty"`
	// Selection has the only messages up to SelectionEnd that a last_per_subject consumer has yet to deliver.
	Selection    []uint64 `json:"trellis_selection,omitempty"`
	SelectionEnd uint64   `json:"trellis_selection_end,omitempty"`
	// Queue has the pending messages that are due for redelivery, in the order of their redeliveries.
	Queue []uint64 `json:"trellis_queue,omitempty"`
}

type snapshotDeadLetter struct {
	Deliveries int    `json:"deliveries"`
	Terminated bool   `json:"terminated,omitempty"`
	Reason     string `json:"reason,omitempty"`
}

type snapshotPosition struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// snapshotPending is an unacknowledged delivery. The format uses the Go field names as keys.
type snapshotPending struct {
	Sequence  uint64 // consumer sequence
	Timestamp int64  // Unix ns
}

// Snapshot returns the visible consumers, sorted by name, as they would be if the stream ended at lastSeq.
func (s *Set) Snapshot(lastSeq uint64) (all []Snapshot, err error) {
	for _, c := range s.Visible() {
		state := exportState(c.engine.Backup(lastSeq), c.engine.Settings())
		text, err := json.Marshal(&snapshotDocument{Config: *c.Config(), State: state})
		if err != nil {
			return nil, fmt.Errorf("consumer %q: %w", c.name, err)
		}
		all = append(all, Snapshot{Name: c.name, Document: text})
	}
	return all, nil
}

// decodeSnapshot decodes a consumer's document, and completes and validates its configuration.
func (s *Set) decodeSnapshot(from Snapshot) (d snapshotDocument, err error) {
	defer panics.Recover(panics.Slog(s.env.Log), &err)
	if from.Name == "" {
		return d, errors.New("it has no name")
	}
	if err := json.Unmarshal(from.Document, &d); err != nil {
		return d, err
	}
	config, rules := &d.Config, s.stream.ConsumerRules(d.Config.Replicas)
	config.Name = from.Name
	switch replicas := max(rules.Stream.Replicas, 1); {
	case config.Replicas > replicas:
		// The stream is restored with fewer replicas than it had.
		config.Replicas = 0
	case config.Replicas > 0 && config.Replicas < replicas && rules.Stream.Retention != api.LimitsRetention:
		// The stream was scaled up or got its retention after the consumer's creation.
		config.Replicas = 0
	}
	// The stream's consumer limits are defaults for new consumers. An older one must not get their inactive threshold.
	noLimits := *rules.Stream
	noLimits.ConsumerLimits = api.ConsumerLimits{}
	rules.Stream = &noLimits
	if err := config.Complete(rules, false); err != nil {
		return d, err
	}
	// An update of the stream may have added the subject of dead letters or of a forward to it, which must not make its
	// backup unusable.
	noSubjects := *rules.Stream
	noSubjects.Subjects = nil
	if forwards(config) {
		rules.Stream = &noSubjects
	}
	return d, cmp.Or(document.CheckStorable(config), config.Check(rules), checkDeadLetterSubject(config, &noSubjects))
}

// Restore creates a consumer from a snapshot; [Set.Start] then serves it.
func (s *Set) Restore(ctx context.Context, from Snapshot) error {
	d, err := s.decodeSnapshot(from)
	if err != nil {
		return fmt.Errorf("consumer %.255q: %w", from.Name, err)
	}
	config := &d.Config
	config.Stamp()
	defer s.lockName(from.Name)()
	keepsLimit := from.MaxConsumers > 0 && s.stream.Config().MaxConsumers >= from.MaxConsumers
	if !keepsLimit && s.streamIsFull(config, nil) || s.tierIsFull(config, nil) {
		return fmt.Errorf("consumer %q: %w", from.Name, api.ErrMaximumConsumersLimit)
	}
	admitted, err := s.admitCopied(config)
	if err != nil {
		return fmt.Errorf("consumer %q: %w", from.Name, err)
	}
	defer admitted.Close()
	stored := storedConfig{Created: s.env.Clock.Now().UTC(), Config: *config, Author: authorOf(admitted)}
	settings, state := s.engineSettings(&stored), importState(&d.State)
	if forwards(config) {
		settings.FormerFilters = d.State.FormerFilters
	}
	if settings.DeadLetters {
		markDeadLetters(state.Unsettled, d.State.DeadLetters)
	}
	e, err := s.stream.Engine().RestoreConsumer(ctx, from.Name, settings, stored.encode(), state)
	if err != nil {
		return err
	}
	s.addUnstarted(newConsumer(s, e, &stored, admitted))
	return nil
}

// markDeadLetters marks the messages that wait to be stored as dead letters. If the snapshot does not list them, these
// are all that were given up, since a dead letter that is stored leaves the state.
func markDeadLetters(unsettled []engine.UnackedMessage, listed map[uint64]snapshotDeadLetter) {
	for i := range unsettled {
		m := &unsettled[i]
		letter, isListed := listed[m.Seq]
		m.DeadLetter = m.GivenUp && (isListed || listed == nil)
		if m.DeadLetter && isListed {
			m.Terminated = letter.Terminated
			m.Reason = letter.Reason
			m.Attempts = max(letter.Deliveries, 1)
		}
	}
}

func exportState(b engine.ConsumerBackup, settings engine.ConsumerSettings) snapshotState {
	state := snapshotState{
		Delivered: snapshotPosition(b.Delivered), AckFloor: snapshotPosition(b.Floor),
		Pending: make(map[uint64]snapshotPending), Redelivered: make(map[uint64]uint64),
		Held: make(map[uint64]uint64), FormerFilters: settings.FormerFilters,
		Selection: b.Selection, SelectionEnd: b.SelectionEnd, Queue: b.Queue,
	}
	if settings.DeadLetters {
		state.DeadLetters = make(map[uint64]snapshotDeadLetter)
	}
	if b.Passed > b.Delivered.Stream {
		state.Passed = b.Passed
	}
	for _, m := range b.Unsettled {
		if m.DeadLetter && settings.DeadLetters {
			state.DeadLetters[m.Seq] = snapshotDeadLetter{m.Attempts, m.Terminated, m.Reason}
		}
		if !m.GivenUp {
			state.Pending[m.Seq] = snapshotPending{m.Position, m.Given.UnixNano()}
		}
		if m.Held {
			state.Held[m.Seq] = uint64(m.Attempts)
		}
		switch {
		case m.Attempts > 1:
			state.Redelivered[m.Seq] = uint64(m.Attempts - 1)
		case m.GivenUp: // as nats-server counts it; without an entry, an interest stream or work queue would remove it
			state.Redelivered[m.Seq] = 1
		}
	}
	return state
}

func importState(state *snapshotState) engine.ConsumerBackup {
	b := engine.ConsumerBackup{
		Delivered: engine.Position(state.Delivered), Floor: engine.Position(state.AckFloor),
		Passed: state.Passed, Selection: state.Selection, SelectionEnd: state.SelectionEnd, Queue: state.Queue,
	}
	for seq, p := range state.Pending {
		m := engine.UnackedMessage{
			Seq: seq, Position: p.Sequence, Given: time.Unix(0, p.Timestamp), Attempts: 1 + int(state.Redelivered[seq]),
		}
		if attempts, held := state.Held[seq]; held {
			m.Held, m.Attempts = true, int(attempts)
		}
		b.Unsettled = append(b.Unsettled, m)
	}
	for seq, n := range state.Redelivered {
		if _, pending := state.Pending[seq]; !pending { // it reached max_deliver; the format has no consumer sequence
			m := engine.UnackedMessage{Seq: seq, Position: 1, Attempts: 1 + int(n), GivenUp: true}
			b.Unsettled = append(b.Unsettled, m)
		}
	}
	return b
}
