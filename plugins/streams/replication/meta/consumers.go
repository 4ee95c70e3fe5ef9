package meta

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// MaxDefinition is the size in bytes of the largest definition of a consumer that can be recorded.
const MaxDefinition = maxRecordBytes / 4 * 3

// ConsumerVersion identifies one state of a stream's recorded consumers.
type ConsumerVersion struct {
	// Number rises with each change. It is 0 if nothing was ever recorded.
	Number uint64 `json:"number"`
	// Partial is set if the stream had further changes, which did not fit.
	Partial bool `json:"partial,omitempty"`
}

// ConsumerChange changes the recorded consumers of one stream.
type ConsumerChange struct {
	Stream ID `json:"stream"`
	// From is the number of the version that it applies to.
	From uint64          `json:"from"`
	To   ConsumerVersion `json:"to"`
	// Definitions are the frontend's, by name. An empty one deletes the consumer.
	Definitions map[string][]byte `json:"definitions,omitempty"`

	bytes int
}

// Add includes a definition, and reports false if the change is full.
func (c *ConsumerChange) Add(name string, definition []byte) bool {
	if c.bytes >= maxStepBytes || len(c.Definitions) >= maxStepOps {
		c.To.Partial = true
		return false
	}
	if c.Definitions == nil {
		c.Definitions = make(map[string][]byte)
	}
	c.Definitions[name] = definition
	c.bytes += len(definition)
	return true
}

// consumerRecord is the document of one consumer.
type consumerRecord struct {
	Name       string `json:"name"`
	Definition []byte `json:"definition"`
}

// streamConsumers is what is recorded of one stream's consumers.
type streamConsumers struct {
	version ConsumerVersion
	byKey   map[string]consumerRecord
}

func consumerVersionKey(id ID) string { return consumerPrefix + id.String() }

// consumerKey has a hash of the name, which may be longer than a key.
func consumerKey(id ID, name string) string {
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s/%x", consumerVersionKey(id), hash[:16])
}

// changesOnlyConsumers reports whether a step writes consumers and nothing else. Its first operation is the cluster
// record, which every step writes.
func changesOnlyConsumers(ops []storage.Op) bool {
	isOther := func(op storage.Op) bool { return !bytes.HasPrefix(op.Document.Key, []byte(consumerPrefix)) }
	return len(ops) > 1 && !slices.ContainsFunc(ops[1:], isOther)
}

// applyConsumer executes a Put or Delete below consumerPrefix.
func (s *state) applyConsumer(op *storage.Op) error {
	key := string(op.Document.Key)
	stream, _, isConsumer := strings.Cut(key[len(consumerPrefix):], "/")
	var id ID
	if err := id.UnmarshalText([]byte(stream)); err != nil {
		return err
	}
	recorded := s.consumers[id]
	if recorded.byKey == nil {
		recorded.byKey = make(map[string]consumerRecord)
	}
	var err error
	switch {
	case op.Kind == storage.Delete && isConsumer:
		delete(recorded.byKey, key)
	case op.Kind == storage.Delete:
		delete(s.consumers, id)
		return nil
	case isConsumer:
		var record consumerRecord
		err = json.Unmarshal(op.Document.Value, &record)
		recorded.byKey[key] = record
	default:
		recorded.version = ConsumerVersion{}
		err = json.Unmarshal(op.Document.Value, &recorded.version)
	}
	s.consumers[id] = recorded
	return err
}

// ConsumerVersion returns the version of a stream's recorded consumers.
func (c *Cluster) ConsumerVersion(id ID) ConsumerVersion {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.consumers[id].version
}

// Consumer returns the recorded definition of a consumer, or nil.
func (c *Cluster) Consumer(id ID, name string) []byte {
	key := consumerKey(id, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.consumers[id].byKey[key].Definition
}

// Consumers returns the recorded definitions of a stream's consumers by name, and their version.
func (c *Cluster) Consumers(id ID) (map[string][]byte, ConsumerVersion) {
	c.mu.Lock()
	defer c.mu.Unlock()
	recorded := c.state.consumers[id]
	definitions := make(map[string][]byte, len(recorded.byKey))
	for _, record := range recorded.byKey {
		definitions[record.Name] = record.Definition
	}
	return definitions, recorded.version
}

// queuedChange is a call of RecordConsumers that waits for its request.
type queuedChange struct {
	*ConsumerChange
	result chan error
}

// RecordConsumers applies a change, which must not be modified afterwards. It fails with [ErrConflict] if the version
// has changed, or this server no longer holds the stream. Concurrent calls share a commit.
func (c *Cluster) RecordConsumers(ctx context.Context, change *ConsumerChange) error {
	queued := queuedChange{change, make(chan error, 1)}
	c.mu.Lock()
	c.consumerQueue = append(c.consumerQueue, queued)
	c.mu.Unlock()
	signal(c.consumersQueued)
	select {
	case err := <-queued.result:
		if err == nil && c.ConsumerVersion(change.Stream) != change.To {
			return ErrConflict
		}
		return err
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return ErrUnknown
}

// sendConsumers sends the queued changes to the leader, one request at a time, until the cluster is closed.
func (c *Cluster) sendConsumers() {
	for {
		select {
		case <-c.consumersQueued:
		case <-c.ctx.Done():
			return
		}
		batch := c.takeConsumerChanges()
		if len(batch) == 0 {
			continue
		}
		q := request{Op: opConsumers}
		for _, queued := range batch {
			q.Consumers = append(q.Consumers, *queued.ConsumerChange)
		}
		ctx, cancel := context.WithTimeout(c.ctx, maintenanceTimeout)
		_, err := c.ask(ctx, q)
		cancel()
		for _, queued := range batch {
			queued.result <- err
		}
		signal(c.consumersQueued)
	}
}

// takeConsumerChanges removes the changes for one step from the queue.
func (c *Cluster) takeConsumerChanges() (batch []queuedChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ops, bytes int
	for _, queued := range c.consumerQueue {
		ops += 1 + len(queued.Definitions)
		bytes += queued.bytes
		fits := ops <= maxStepOps && bytes <= maxStepBytes
		if !fits && len(batch) > 0 {
			break
		}
		batch = append(batch, queued)
	}
	c.consumerQueue = slices.Delete(c.consumerQueue, 0, len(batch))
	return batch
}

// recordConsumers applies those of a server's changes that are not out of date.
func (s *step) recordConsumers(server string, changes []ConsumerChange) error {
	changed := make(map[ID]bool)
	for _, change := range changes {
		id := change.Stream
		holds := s.streams[id] != nil && slices.Contains(s.streams[id].Holders(), server)
		current := change.From == s.consumers[id].version.Number && !changed[id]
		if !holds || !current {
			continue
		}
		changed[id] = true
		s.put(consumerVersionKey(id), change.To)
		for _, name := range slices.Sorted(maps.Keys(change.Definitions)) {
			if definition := change.Definitions[name]; len(definition) > 0 {
				s.put(consumerKey(id, name), consumerRecord{name, definition})
			} else {
				s.remove(consumerKey(id, name))
			}
		}
	}
	return nil
}

// forgetConsumers deletes the records of deleted streams, which may be too many for the step that deletes the stream.
func (s *step) forgetConsumers() error {
	for id, recorded := range s.consumers {
		if _, err := s.live(id); err == nil || s.full() {
			continue
		}
		for key := range recorded.byKey {
			if s.full() {
				return nil
			}
			s.remove(key)
		}
		s.remove(consumerVersionKey(id))
	}
	return nil
}

func (s *step) remove(key string) {
	s.ops = append(s.ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(key)}})
}
