package mirror

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A source of an interest or work queue stream has a durable consumer there, which nats-server names differently. An
// imported source keeps that name, or the old consumer would retain messages for ever. The name is stored as the
// identity of an additional source offset, so that it is replicated and moves with the stream.

// importedSuffix is appended to a source's offset name for that entry.
const importedSuffix = " consumer"

// ImportedConsumers returns the entries that make the sources of a stream from nats-server keep their consumers.
func ImportedConsumers(c *api.StreamConfig, account, domain string) (entries []engine.SourceOffset, err error) {
	for _, u := range c.Sources {
		filters, err := compileFilters(u)
		if err != nil {
			return nil, err
		}
		offsetName, source := sourceLabel(u)+" "+sourceRules(filters), ""
		sameUpstream := func(other *api.StreamSource) bool { return other != u && other.Name == u.Name }
		if slices.ContainsFunc(c.Sources, sameUpstream) {
			source = offsetName
		}
		name := wire.NATSSourceConsumer(c.Name, account, domain, source)
		entries = append(entries, engine.SourceOffset{Name: offsetName + importedSuffix, Identity: name, Seq: 1})
	}
	return entries, nil
}

// CarriedOffsets returns the entries with which the copy of a stream in another account goes on where the stream is:
// the offset of each upstream, and the name of its consumer there, which depends on the stream's account.
func CarriedOffsets(
	ctx context.Context, from *engine.Stream, c *api.StreamConfig, domain string,
) (entries []engine.SourceOffset, err error) {
	upstreams := slices.Clone(c.Sources)
	if c.Mirror != nil {
		upstreams = append(upstreams, c.Mirror)
	}
	for _, u := range upstreams {
		filters, err := compileFilters(u)
		if err != nil {
			return nil, err
		}
		name := sourceLabel(u) + " " + sourceRules(filters)
		consumer, err := from.SourceOffset(ctx, name+importedSuffix)
		if err != nil {
			return nil, err
		}
		if consumer.Seq == 0 {
			own := ownConsumerName(c.Name, from.Name().Account, domain, u, u == c.Mirror)
			consumer = engine.SourceOffset{Name: name + importedSuffix, Identity: own, Seq: 1}
		}
		entries = append(entries, consumer)
		if u == c.Mirror {
			name = mirrorOffset
		}
		offset, err := from.SourceOffset(ctx, name)
		if err != nil {
			return nil, err
		}
		if offset.Seq > 0 {
			entries = append(entries, offset)
		}
	}
	return entries, nil
}

// loadImportedConsumer looks up, once, whether the worker continues a consumer of nats-server or of another account.
func (w *worker) loadImportedConsumer(ctx context.Context) error {
	if w.importedConsumer.Load() != nil {
		return nil
	}
	entry, err := w.stream.Engine().SourceOffset(ctx, w.offsetName+importedSuffix)
	if err == nil {
		w.importedConsumer.Store(&entry.Identity)
	}
	return err
}
