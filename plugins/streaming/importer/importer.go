package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// importMarker is the configuration of the registry's stream from the beginning of an import. The import is
	// complete once the registry has its Info.
	importMarker = "import"
	// Messages are imported in batches of this size, of which several are on their way to the store.
	importBatchBytes = 1 << 20
	importBatches    = 4
)

// ErrStoreInUse reports that a store already holds the complete state of a server.
var ErrStoreInUse = errors.New("stan: the store already holds NATS Streaming data")

// ImportedFrom returns ImportedInfo.Source of the import that filled a store. used is false if NewImporter would work.
// An engine has the state of one server at most, in whichever of its stores.
func ImportedFrom(ctx context.Context, e *engine.Engine, _ string) (source string, used bool, err error) {
	r := cmp.Or(store.FindRegistry(e, store.RegistryName), store.FindRegistry(e, store.NodeName))
	if r == nil {
		return "", false, nil
	}
	stored, err := r.Load(ctx, "info", "node")
	if err != nil || stored.Info == nil {
		return "", err == nil && stored.Node != nil, err
	}
	return stored.Info.Source, true, nil
}

// CheckComplete refuses a store that holds an unfinished import.
func CheckComplete(ctx context.Context, local *store.Local) error {
	stored, err := local.Registry().Load(ctx, "info")
	if err == nil && stored.Info == nil && string(local.Registry().Stream().Config()) == importMarker {
		return errors.New("stan: the store holds an unfinished import; run the import again")
	}
	return err
}

// Importer fills an empty store. Until Commit no server starts on that store, and the next import starts afresh. It is
// not safe for concurrent use.
type Importer struct {
	local   *store.Local
	records []registry.Record

	channel string
	stream  *engine.Stream
	queues  map[string]*registry.Group // of the channel
	lastSeq uint64

	batch      *engine.Batch
	batchBytes int
	scratch    []byte
	storing    int // batches
	results    importResults
}

// importResults receives the settled batches of an import.
type importResults chan *engine.Batch

func (r importResults) Settled(b *engine.Batch) { r <- b }

// NewImporter begins an import, and discards an unfinished one.
func NewImporter(ctx context.Context, e *engine.Engine, o ImportOptions) (*Importer, error) {
	if _, used, err := ImportedFrom(ctx, e, o.Store); err != nil {
		return nil, err
	} else if used {
		return nil, ErrStoreInUse
	}
	config := store.NewConfig(o.Store, o.StoreType)
	local, err := store.OpenLocal(ctx, e, config)
	if err != nil {
		return nil, err
	}
	r := local.Registry().Stream()
	if string(r.Config()) != importMarker && len(local.Streams()) > 0 {
		return nil, ErrStoreInUse
	}
	im := &Importer{local: local, batch: new(engine.Batch), results: make(importResults, importBatches)}
	if err := r.Update(ctx, registry.Settings(o.Store), []byte(importMarker)); err != nil {
		return nil, err
	}
	if err := im.discard(ctx); err != nil {
		return nil, err
	}
	return im, nil
}

func (im *Importer) discard(ctx context.Context) error {
	im.local.Registry().Abandon()
	for name := range im.local.Streams() {
		if err := im.local.Delete(ctx, name); err != nil {
			return fmt.Errorf("removing the imported channel %q: %w", name, err)
		}
	}
	_, err := im.local.Registry().Stream().Purge(ctx, engine.Purge{})
	return err
}

// BeginChannel creates a channel, which the following messages and subscriptions belong to.
func (im *Importer) BeginChannel(ctx context.Context, name string) (err error) {
	switch {
	case im.stream != nil:
		return fmt.Errorf("channel %q was not ended", im.channel)
	case !limits.ValidName(name) || len(name) > limits.MaxName:
		return fmt.Errorf("invalid channel name %q", name)
	case im.local.Streams()[name] != nil:
		return fmt.Errorf("channel %q occurs twice", name)
	}
	im.channel, im.queues, im.lastSeq = name, make(map[string]*registry.Group), 0
	im.stream, err = im.local.Create(ctx, name)
	return err
}

// AddMessage copies a message. Sequences must rise, and may have gaps.
func (im *Importer) AddMessage(ctx context.Context, m ImportedMessage) error {
	if m.Sequence <= im.lastSeq {
		return fmt.Errorf("channel %q: message %d follows message %d", im.channel, m.Sequence, im.lastSeq)
	}
	im.scratch = store.AppendReplyHeader(im.scratch[:0], []byte(m.Reply))
	added := im.batch.Add([]byte(im.channel), im.scratch, m.Data, nil)
	added.Seq, added.Time, added.Tag = m.Sequence, max(m.Timestamp, 1), im.results // a time of 0 would mean now
	im.lastSeq = m.Sequence
	if im.batchBytes += len(m.Data) + 256; im.batchBytes < importBatchBytes {
		return nil
	}
	return im.flush(ctx, importBatches-1)
}

// flush stores the open batch, and waits until at most so many are under way.
func (im *Importer) flush(ctx context.Context, underWay int) error {
	if len(im.batch.Messages) > 0 {
		im.stream.Append(im.batch)
		im.batch, im.batchBytes = new(engine.Batch), 0
		im.storing++
	}
	for im.storing > underWay {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case b := <-im.results:
			im.storing--
			for i := range b.Messages {
				if m := &b.Messages[i]; m.Outcome.Err != nil {
					return fmt.Errorf("channel %q: storing message %d: %w", im.channel, m.Seq, m.Outcome.Err)
				}
			}
			b.Reset()
			im.batch = b
		}
	}
	return nil
}

// AddSubscription adds a subscription.
func (im *Importer) AddSubscription(s ImportedSubscription) {
	pending := slices.Compact(slices.Sorted(slices.Values(s.Pending)))
	member := registry.Member{
		ClientID: s.ClientID, Inbox: s.Inbox, AckInbox: s.AckInbox,
		MaxInFlight: uint64(min(max(s.MaxInFlight, 1), math.MaxInt32)),
		AckWait:     uint64(min(max(s.AckWait, 1), math.MaxInt32)),
		Pending:     slices.DeleteFunc(pending, func(seq uint64) bool { return seq == 0 }),
	}
	g := im.queues[s.QueueGroup]
	if g == nil {
		g = &registry.Group{ID: uint64(len(im.records) + 1), Channel: im.channel, Queue: s.QueueGroup, Offline: true}
		im.records = append(im.records, g)
	}
	if s.QueueGroup != "" {
		im.queues[s.QueueGroup] = g
	} else {
		g.DurableName = s.DurableName
	}
	g.Durable = g.Durable || s.Durable || s.DurableName != ""
	g.LastSent = max(g.LastSent, s.LastSent)
	switch { // a member without a client is closed at the start, and its messages go to the others
	case s.Closed && !g.Offline:
		member.ClientID = ""
	case !s.Closed && g.Offline:
		g.Offline = false
		for i := range g.Members {
			g.Members[i].ClientID = ""
		}
	}
	g.Members = append(g.Members, member)
}

// EndChannel completes the channel. last is its highest sequence ever, or 0 for that of its last message.
func (im *Importer) EndChannel(ctx context.Context, last uint64) error {
	if err := im.flush(ctx, 0); err != nil {
		return err
	}
	for _, r := range im.records { // a subscription must not be ahead of its channel
		if g, ok := r.(*registry.Group); ok && g.Channel == im.channel {
			last = max(last, g.LastSent)
		}
	}
	stream := im.stream
	im.stream = nil
	return stream.Skip(ctx, last)
}

// AddClient adds a client, at any time before Commit.
func (im *Importer) AddClient(c ImportedClient) {
	im.records = append(im.records, &registry.Client{ID: c.ID, HeartbeatInbox: c.HeartbeatInbox, ConnID: string(c.ConnID)})
}

// Commit completes the import durably.
func (im *Importer) Commit(ctx context.Context, info ImportedInfo) error {
	switch {
	case im.stream != nil:
		return fmt.Errorf("channel %q was not ended", im.channel)
	case !limits.IsLiteralSubject(info.ClusterID):
		return fmt.Errorf("invalid cluster ID %q", info.ClusterID)
	}
	r := im.local.Registry()
	defer r.Abandon()
	if err := r.Write(ctx, im.records...); err != nil {
		return err
	}
	imported := registry.Info{
		ClusterID: info.ClusterID, Source: info.Source, Discovery: info.Discovery, Publish: info.Publish,
		Subscribe: info.Subscribe, Unsubscribe: info.Unsubscribe, Close: info.Close, SubClose: info.SubClose,
	}
	return r.Write(ctx, imported.WithDefaults(registry.DefaultDiscoverPrefix))
}

// Abort removes what was imported.
func (im *Importer) Abort(ctx context.Context) error {
	if err := im.discard(ctx); err != nil {
		return err
	}
	return im.local.Registry().Stream().Delete(ctx)
}
