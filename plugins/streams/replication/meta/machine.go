package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/sdk/storage"
)

// machine is a Cluster in the role of consensus.Machine. Memory never runs ahead of what is committed.
type machine Cluster

// Follow implements consensus.Machine. The leader also uses it for its own steps, once they are committed.
func (m *machine) Follow(ops []storage.Op) error {
	c := (*Cluster)(m)
	c.mu.Lock()
	defer c.mu.Unlock()
	if changesOnlyConsumers(ops) {
		defer c.wakeWaitersLocked() // the status of servers does not depend on consumers
	} else {
		defer c.changedLocked()
	}
	for i := range ops {
		changed, err := c.state.apply(&ops[i])
		if err != nil {
			return err
		}
		if changed != nil {
			c.publishLocked(changed)
		}
	}
	return nil
}

// Lead implements consensus.Machine.
func (m *machine) Lead() { (*Cluster)(m).setLeading(true) }

// Resign implements consensus.Machine.
func (m *machine) Resign(context.Context) error {
	(*Cluster)(m).setLeading(false)
	return nil
}

// Reload implements consensus.Machine.
func (m *machine) Reload(ctx context.Context) error {
	c := (*Cluster)(m)
	documents, err := readDocuments(ctx, c.reader, keyPrefix)
	if err != nil {
		return fmt.Errorf("reading the cluster metadata: %w", err)
	}
	next := newState(c.level)
	for _, d := range documents {
		if _, err := next.apply(&storage.Op{Kind: storage.Put, Document: d}); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.state
	c.state = next
	for id, a := range old.streams {
		if next.streams[id] == nil {
			c.publishLocked(vanished(a, a.Revision))
		}
	}
	for _, a := range next.streams {
		c.publishLocked(a)
	}
	c.changedLocked()
	return nil
}

// copiedDocument is one document in the response of Serve.
type copiedDocument struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

// Serve implements consensus.Machine. It returns all documents.
func (m *machine) Serve(ctx context.Context, _ []byte) ([]byte, error) {
	documents, err := readDocuments(ctx, m.reader, keyPrefix)
	if err != nil {
		return nil, err
	}
	copied := make([]copiedDocument, len(documents))
	for i, d := range documents {
		copied[i] = copiedDocument{string(d.Key), d.Value}
	}
	return json.Marshal(copied)
}

// CatchUp implements consensus.Machine.
func (m *machine) CatchUp(ctx context.Context, source consensus.Source) error {
	response, err := source.Cut(ctx, nil)
	if err != nil {
		return err
	}
	var copied []copiedDocument
	if err := json.Unmarshal(response, &copied); err != nil {
		return fmt.Errorf("decoding a copy of the cluster metadata: %w", err)
	}
	stale, err := m.storedKeys(ctx)
	if err != nil {
		return err
	}
	var ops []storage.Op
	for _, key := range stale {
		ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: key}})
	}
	for _, d := range copied {
		ops = append(ops, put(d.Key, d.Value))
	}
	for len(ops) > 0 {
		batch := new(storage.Batch)
		for size := 0; len(ops) > 0 && size < maxStepBytes && len(batch.Ops) < maxStepOps; ops = ops[1:] {
			size += len(ops[0].Document.Value)
			batch.Ops = append(batch.Ops, ops[0])
		}
		if err := submit(ctx, m.group.Load().SubmitLocal, batch); err != nil {
			return err
		}
	}
	return m.Reload(ctx)
}

// storedKeys returns the keys of all replicated documents, also of damaged ones.
func (m *machine) storedKeys(ctx context.Context) (keys [][]byte, err error) {
	for from := []byte(keyPrefix); ; {
		documents, err := readRange(ctx, m.reader, from, []byte(keyPrefix+"\xff"))
		for _, d := range documents {
			keys = append(keys, d.Key)
		}
		var damage *storage.DamageError
		if !errors.As(err, &damage) || string(damage.Key) < string(from) {
			return keys, err
		}
		keys = append(keys, damage.Key)
		from = after(damage.Key)
	}
}

func put(key string, value []byte) storage.Op {
	return storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte(key), Value: value, Revision: 1}}
}

// after returns the smallest key above the given one.
func after(key []byte) []byte { return append(key[:len(key):len(key)], 0) }

func readDocuments(ctx context.Context, s storage.Store, prefix string) ([]storage.Document, error) {
	return readRange(ctx, s, []byte(prefix), []byte(prefix+"\xff"))
}

// readRange returns the documents from one key up to another, and after an error those before it.
func readRange(ctx context.Context, s storage.Store, from, to []byte) (all []storage.Document, err error) {
	const page = 4096
	for {
		documents, err := s.Documents(ctx, from, to, page)
		all = append(all, documents...)
		if err != nil || len(documents) < page {
			return all, err
		}
		from = after(documents[page-1].Key)
	}
}

// submit waits until a batch is done.
func submit(ctx context.Context, to func(*storage.Batch, func(error)) error, batch *storage.Batch) error {
	done := make(chan error, 1)
	if err := to(batch, func(err error) { done <- err }); err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
