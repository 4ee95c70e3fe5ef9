package changeover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// Memory streams and consumers with mem_storage have no files of their own. Only the meta group of a cluster has their
// definitions.

// readMeta reads the meta group of every clustered directory, and keeps the latest.
func (p *Plan) readMeta() {
	for _, r := range p.roots {
		if r.Servers > 0 {
			r.meta, r.metaErr = r.ReadMeta(context.Background(), p.Keys)
			p.meta = later(p.meta, r.meta)
		}
	}
}

// later returns the more recent of two replicas of the meta group, either of which may be nil.
func later(a, b *natsstore.Meta) *natsstore.Meta {
	if a == nil || b != nil && b.Compare(a) > 0 {
		return b
	}
	return a
}

// assignments returns the streams of a meta group, which may be nil, by key.
func assignments(m *natsstore.Meta) map[string]*natsstore.Assignment {
	byKey := make(map[string]*natsstore.Assignment)
	if m != nil {
		for _, a := range m.Streams {
			byKey[keyOf(a.Account, a.Name)] = a
		}
	}
	return byKey
}

// Losses says what an import cannot bring over, in one sentence for each stream or consumer.
func (p *Plan) Losses() []string {
	switch {
	case !p.Imports():
		return nil
	case p.meta != nil:
		return memoryLosses(p.meta)
	}
	for _, r := range p.roots {
		if r.metaErr != nil {
			return []string{fmt.Sprintf("Memory streams and mem_storage consumers are lost with their definitions, "+
				"unless another server has those: %v", r.metaErr)}
		}
	}
	return []string{"Memory streams and mem_storage consumers, if there are any, are lost with their definitions: " +
		"a single nats-server keeps nothing of them in its files"}
}

func memoryLosses(m *natsstore.Meta) (losses []string) {
	for _, a := range m.Streams {
		stream := &sourceStream{account: a.Account, name: a.Name}
		if a.Memory {
			losses = append(losses, fmt.Sprintf("The messages of memory stream %v are lost; it starts empty", stream))
		}
		for _, c := range a.Consumers {
			losses = append(losses, fmt.Sprintf("The position of consumer %q of stream %v was in memory and is lost; "+
				"it starts anew", c.Name, stream))
		}
	}
	return losses
}

// missingStreams names the file streams of a meta group, which may be nil, that no directory has.
func missingStreams(m *natsstore.Meta, found []*sourceStream) (losses []string) {
	missing := assignments(m)
	for _, s := range found {
		delete(missing, s.key())
	}
	for _, a := range missing {
		if !a.Memory {
			stream := &sourceStream{account: a.Account, name: a.Name}
			losses = append(losses, fmt.Sprintf("Stream %v is lost: none of the directories has its files", stream))
		}
	}
	slices.Sort(losses)
	return losses
}

// addMemoryConsumers adds the consumers without files to a stream. It leaves out one that Trellis does not accept,
// because there is no folder that the operator could move away.
func (t *Target) addMemoryConsumers(s *natsstore.Stream, a *natsstore.Assignment) {
	for _, c := range a.Consumers {
		if slices.ContainsFunc(s.Consumers, func(stored *natsstore.Consumer) bool { return stored.Name == c.Name }) {
			continue
		}
		trial := *s
		trial.Consumers = []*natsstore.Consumer{c}
		if _, err := t.Importer.Check(&trial); err != nil {
			stream := &sourceStream{account: s.Account, name: s.Name}
			t.Log.Warn(fmt.Sprintf("The definition of a consumer of stream %v is lost: %v", stream, err))
			continue
		}
		s.Consumers = append(s.Consumers, c)
	}
	slices.SortFunc(s.Consumers, func(a, b *natsstore.Consumer) int { return strings.Compare(a.Name, b.Name) })
}

// createMemoryStreams creates the memory streams with the given keys, and their consumers, unless they exist.
func (p *Plan) createMemoryStreams(ctx context.Context, to Target, keys []string) error {
	defined := assignments(p.meta)
	stored := make(map[string]bool)
	for _, s := range to.Importer.Stored() {
		stored[keyOf(s.Account, s.Name)] = true
	}
	for _, key := range keys {
		a := defined[key]
		if stored[key] {
			continue
		} else if a == nil {
			to.Log.Warn(fmt.Sprintf("The definition of memory stream %q is lost: its files are gone", key))
			continue
		}
		stream := &sourceStream{account: a.Account, name: a.Name}
		empty, err := checkedEmpty(to.Importer, a)
		if err != nil {
			to.Log.Warn(fmt.Sprintf("The definition of memory stream %v is lost: %v", stream, err))
			continue
		}
		to.addMemoryConsumers(empty, a)
		id := p.streamID(p.record.Generation, stream)
		if _, err := to.Importer.Import(ctx, id, empty, nil, func(int64) {}); err != nil {
			return fmt.Errorf("memory stream %v: %w", stream, err)
		}
		to.Log.Info(fmt.Sprintf("Created memory stream %v with %s", stream, count(len(empty.Consumers), "consumer")))
	}
	return nil
}

func checkedEmpty(importer *jetstream.Importer, a *natsstore.Assignment) (*natsstore.Stream, error) {
	empty, err := a.Empty()
	if err == nil {
		_, err = importer.Check(empty)
	}
	return empty, err
}
