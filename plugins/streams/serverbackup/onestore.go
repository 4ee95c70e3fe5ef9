package serverbackup

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// OneStore is the backup of a single store.
type OneStore struct {
	Source Source
	// Listed is the server's catalogue, from before the source was captured.
	Listed Locations
	// Other returns another store of the server that is durable and not shared. It reports false if it cannot.
	Other func(name string) (storage.Reader, bool)

	others map[string]map[store.StreamID]streamCopy // of the stores that have been read
}

// Content returns the source without the copies that a restore would put in place of their streams: those that are
// still arriving, and those that a move has left behind.
func (o *OneStore) Content(ctx context.Context) (storage.Reader, error) {
	copies, err := copiesIn(ctx, o.Source)
	if err != nil {
		return nil, err
	}
	o.others = make(map[string]map[store.StreamID]streamCopy)
	hidden := make(map[store.StreamID]bool)
	for id, one := range copies {
		isArriving := one.moving && !one.complete
		hidden[id] = isArriving || o.isStale(ctx, id, one)
	}
	return onlyStreams(o.Source.Reader, func(id store.StreamID) bool { return !hidden[id] }), nil
}

// isStale reports whether another store has the copy of a stream that counts. The catalogue alone does not prove that,
// so a copy stays in the backup if the other store cannot be read.
func (o *OneStore) isStale(ctx context.Context, id store.StreamID, own streamCopy) bool {
	listed := o.Listed[id.MessageLog()]
	if o.Source.Shared || listed == "" || listed == o.Source.Store {
		return false
	}
	other := o.copiesOf(ctx, listed)[id]
	if !other.complete {
		return false
	}
	own.source = &o.Source
	other.source = &Source{Store: listed}
	home, known := new(Contents).homeOf([]streamCopy{own, other}, listed)
	return known && home == listed
}

// copiesOf returns the copies in another store, and none if that cannot be read.
func (o *OneStore) copiesOf(ctx context.Context, name string) map[store.StreamID]streamCopy {
	if copies, wasRead := o.others[name]; wasRead {
		return copies
	}
	o.others[name] = nil
	reader, isOpen := o.Other(name)
	if !isOpen {
		return nil
	}
	copies, err := copiesIn(ctx, reader)
	if err == nil {
		o.others[name] = copies
	}
	return o.others[name]
}
