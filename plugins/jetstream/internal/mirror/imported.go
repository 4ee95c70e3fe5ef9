package mirror

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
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

// KeepConsumerNames records the names of a stream's consumers on its upstreams, before the stream changes its account.
// The names depend on the account.
func KeepConsumerNames(ctx context.Context, stream *engine.Stream, c *api.StreamConfig, domain string) error {
	upstreams := slices.Clone(c.Sources)
	if c.Mirror != nil {
		upstreams = append(upstreams, c.Mirror)
	}
	for _, u := range upstreams {
		filters, err := compileFilters(u)
		if err != nil {
			return err
		}
		name := sourceLabel(u) + " " + sourceRules(filters) + importedSuffix
		kept, err := stream.SourceOffset(ctx, name)
		if err == nil && kept.Seq == 0 {
			consumer := ownConsumerName(c.Name, stream.Name().Account, domain, u, namingOf(u, u == c.Mirror, c.Sources))
			err = stream.SetSourceOffsets(ctx, []engine.SourceOffset{{Name: name, Identity: consumer, Seq: 1}})
		}
		if err != nil {
			return err
		}
	}
	return nil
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
