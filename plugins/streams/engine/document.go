package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/epochs"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/timeline"
	"github.com/trellismq/trellis/sdk/storage"
)

// streamDocument is the stored form of a stream's name and settings, in JSON.
type streamDocument struct {
	Name        Name
	Created     time.Time
	Settings    Settings
	Config      []byte // the frontend's
	Destination string `json:"To"`         // the store that the stream is moving to, if any
	Incomplete  bool   `json:",omitempty"` // a replica that must catch up before it is loaded

	DeclaredLost seqset.Set `json:",omitempty"` // see Stream.DeclareLost
	Dropped      seqset.Set `json:",omitempty"` // see Stream.dropLost

	UndeclaredDrops seqset.Set     `json:",omitempty"`
	PendingPurges   []pendingPurge `json:",omitempty"`
	RescuedTo       uint64         `json:",omitempty"` // see Replica.markRescued
	// TrueRescuedTo replaces RescuedTo in the documents of release 0.12, which may have raised that. It is only read.
	TrueRescuedTo *uint64 `json:",omitempty"`

	Timeline timeline.Timeline `json:",omitzero"`
	Epochs   epochs.List       `json:",omitempty"`
	Listed   bool              `json:",omitempty"` // see fork.Service.MarkListed; a stream that serves again omits it
}

// rescuedTo returns the end of the rescued messages.
func (d *streamDocument) rescuedTo() uint64 {
	if d.TrueRescuedTo != nil {
		return *d.TrueRescuedTo
	}
	return d.RescuedTo
}

// consumerDocument is the stored form of a consumer's settings, in JSON.
type consumerDocument struct {
	ID          uint64 `json:"Number"` // identifies the consumer in the consumer log
	FirstRecord uint64 `json:"Since"`  // earlier records of that log belong to other settings or another consumer
	Created     time.Time
	Settings    ConsumerSettings
	Config      []byte // the frontend's
	// SelectedTo, if not 0, is the end of a selection that the snapshots omit. A version that does not know the field
	// also delivers the messages that were not selected.
	SelectedTo uint64     `json:",omitempty"`
	Missed     seqset.Set `json:",omitempty"` // see missedMessages
	// Reasons is described at terminationReasons.
	Reasons map[string]seqset.Set `json:",omitempty"`
}

// storedDocument is the last committed document of a stream or consumer, or nil. Recovery needs it, because the
// settings in memory may come from a write that failed.
type storedDocument = atomic.Pointer[storage.Document]

// putDocument adds the write of a document to the batch. Once committed, the document is also kept in *stored.
func (wb *writeBatch) putDocument(key []byte, document any, revision uint64, stored *storedDocument) {
	value, err := json.Marshal(document)
	if err != nil {
		panic(fmt.Sprintf("encoding document %q: %v", key, err)) // checkDocument has accepted these values
	}
	d := storage.Document{Key: key, Value: value, Revision: revision}
	wb.addOps(storage.Op{Kind: storage.Put, Document: d})
	wb.onComplete(func(err error) {
		if err == nil {
			stored.Store(&d)
		}
	})
}

func decodeDocument[T any](d *storage.Document) (document T, err error) {
	if err := json.Unmarshal(d.Value, &document); err != nil {
		return document, fmt.Errorf("document %q: %w", d.Key, err)
	}
	return document, nil
}

// saveDocumentLocked adds the stream's document to a write batch.
func (s *Stream) saveDocumentLocked(wb *writeBatch) {
	s.revision++
	s.documentDue = false
	s.declaredLost = s.store.Losses.Declared()
	document := streamDocument{
		Name: s.name, Created: s.created, Settings: s.settings, Config: s.config, Destination: s.destination,
		DeclaredLost: s.declaredLost, Dropped: s.droppedRanges(), PendingPurges: s.pendingPurges,
		UndeclaredDrops: s.undeclaredDrops,
		RescuedTo:       s.rescuedTo,
		Timeline:        s.timeline,
		Epochs:          s.epochs,
	}
	for len(document.Epochs) > 0 && checkDocument(&s.store.limits, nil, document) != nil {
		document.Epochs = document.Epochs[(len(document.Epochs)+1)/2:] // they must not stop the stream
	}
	wb.putDocument(s.documentKey(), document, s.revision, &s.document)
}

// editDocument changes the stored document of a stream that does not serve.
func editDocument(
	ctx context.Context, store *storeio.Local, d *storage.Document, edit func(*streamDocument), with ...storage.Op,
) error {
	document, err := decodeDocument[streamDocument](d)
	if err != nil {
		return err
	}
	edit(&document)
	value, err := json.Marshal(document)
	if err != nil {
		return err
	}
	return store.Apply(ctx, append(with, storeio.PutDocument(d.Key, value, d.Revision))...)
}

// documentKey returns the key of the stream's document.
func (s *Stream) documentKey() []byte {
	if s.replica != nil || s.engine.loadsAsStream(s.id) {
		return s.id.ReplicaKey()
	}
	return s.id.StreamKey()
}

// Names returns the stream that each message log of a store belongs to. It works without log labels.
func Names(ctx context.Context, store storage.Store) (map[storage.LogID]Name, error) {
	names := make(map[storage.LogID]Name)
	for _, prefix := range [...]string{layout.StreamPrefix, layout.ReplicaPrefix} {
		err := eachStreamDocument(ctx, store, prefix, func(id layout.StreamID, d *streamDocument) {
			names[id.Log(layout.Messages)] = d.Name
		})
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// eachStreamDocument visits the documents of the streams, or of the replicas, in a store.
func eachStreamDocument(
	ctx context.Context, store storage.Reader, prefix string, visit func(layout.StreamID, *streamDocument),
) error {
	documents, err := storeio.Documents(ctx, store, []byte(prefix))
	if err != nil {
		return err
	}
	for i := range documents {
		id, err := layout.ParseKey(prefix, documents[i].Key)
		if err != nil {
			return fmt.Errorf("document %q: %w", documents[i].Key, err)
		}
		document, err := decodeDocument[streamDocument](&documents[i])
		if err != nil {
			return err
		}
		visit(id, &document)
	}
	return nil
}

// A write that the store refuses stops the stream. So requests are checked against the store's limits before they
// change any state.

func checkSequence(seq uint64) error {
	if seq > layout.MaxSequence {
		return fmt.Errorf("%w: sequence %d, the maximum is %d", ErrOutOfRange, seq, uint64(layout.MaxSequence))
	}
	return nil
}

func checkSize(what string, size, limit int) error {
	if limit > 0 && size > limit {
		return fmt.Errorf("%w: %s takes %d bytes in the store, the maximum is %d", ErrOutOfRange, what, size, limit)
	}
	return nil
}

// checkDocument returns an error if a store with these limits would refuse the document.
func checkDocument(limits *storage.Limits, key []byte, document any) error {
	value, err := json.Marshal(document)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOutOfRange, err) // a time beyond the year 9999
	}
	return cmp.Or(
		checkSize("the name", len(key), cmp.Or(limits.Key, storage.MaxKey)),
		checkSize("the configuration", len(value), cmp.Or(limits.Document, storage.MaxDocument)),
	)
}

// checkSettingsLocked returns an error if the stream cannot be stored with these settings.
func (s *Stream) checkSettingsLocked(settings Settings, config []byte) error {
	document := streamDocument{Name: s.name, Created: s.created, Settings: settings, Config: config}
	document.Timeline = s.timeline
	if settings.Store != s.store.name {
		document.Settings.Store, document.Destination = s.store.name, settings.Store
	}
	return cmp.Or(
		checkSize("the name", len(s.name.label(layout.Checkpoints)), s.store.limits.Label), // the longest label
		checkDocument(&s.store.limits, s.id.StreamKey(), document),
	)
}

// checkSettingsLocked returns an error if a consumer cannot be stored with these settings.
func (cs *consumerSet) checkSettingsLocked(name string, settings ConsumerSettings, config []byte) error {
	if settings.Volatile {
		return nil
	}
	s := cs.stream
	longest := consumerDocument{math.MaxUint64, math.MaxUint64, s.engine.clock.Now(), settings, config, 0, nil, nil}
	if settings.Ordered {
		longest.SelectedTo = math.MaxUint64
	}
	return checkDocument(&s.store.limits, s.id.ConsumerKey(name), longest)
}
