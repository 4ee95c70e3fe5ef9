package serverbackup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// ErrMoving means that it is unknown which copy of a stream counts.
var ErrMoving = errors.New("it is moving between stores: repeat the backup when the server has finished that")

// The first letters of the keys of a stream's documents; see the engine's package layout.
const (
	settingsKinds = "sr"
	moveKind      = 'm'
)

// IsStreamDocument reports whether a key is that of the name and settings of a stream or a replica.
func IsStreamDocument(key []byte) bool {
	_, ofStream := store.StreamOfDocument(key)
	return ofStream && bytes.ContainsAny(key[:1], settingsKinds)
}

// Locations is the store of each log.
type Locations map[storage.LogID]string

// LocationsIn returns what a catalogue lists now. The catalogue may be nil.
func LocationsIn(c *store.Catalogue) Locations {
	all := make(Locations)
	if c != nil {
		c.Each(func(id storage.LogID, name, _ string) { all[id] = name })
	}
	return all
}

// streamCopy is what one store has of a stream.
type streamCopy struct {
	source   *Source
	label    string
	last     uint64 // of its messages
	complete bool   // a move writes the stream's document last
	moving   bool   // it has the marker of a move
	arrived  bool   // the marker says that the move has ended
}

// ChooseCopies hides all copies of each stream but the one that counts. before is from before the sources were
// captured. It fails with ErrMoving.
func (c *Contents) ChooseCopies(ctx context.Context, before Locations) error {
	settled := LocationsIn(c.Catalogue)
	maps.DeleteFunc(settled, func(id storage.LogID, name string) bool { return before[id] != name })
	copies := make(map[store.StreamID][]streamCopy)
	for i := range c.Sources {
		found, err := copiesIn(ctx, c.Sources[i])
		if err != nil {
			return fmt.Errorf("store %q: %w", c.Sources[i].Store, err)
		}
		for id, one := range found {
			one.source = &c.Sources[i]
			copies[id] = append(copies[id], one)
		}
	}
	homes := make(map[store.StreamID]string)
	for id, all := range copies {
		if len(all) == 1 && !all[0].moving {
			continue
		}
		home, known := c.homeOf(all, settled[id.MessageLog()])
		title := cmp.Or(all[0].label, id.MessageLog().String())
		if !known {
			return fmt.Errorf("log %q: %w", title, ErrMoving)
		}
		homes[id] = home
		for _, one := range all {
			if one.source.Store != home && !one.moving {
				c.LeaveOut("the stale copy of %q in store %q", title, one.source.Store)
			}
		}
	}
	for i := range c.Sources {
		c.Sources[i].Reader = withoutOtherCopies(c.Sources[i], homes)
	}
	return nil
}

// homeOf returns the store whose copy counts, or "" if that is a volatile one. listed is the catalogue's answer.
func (c *Contents) homeOf(all []streamCopy, listed string) (home string, known bool) {
	moving := slices.ContainsFunc(all, func(one streamCopy) bool { return one.moving })
	inShared := slices.ContainsFunc(all, func(one streamCopy) bool { return one.source.Shared })
	mayHaveSharedCopy := c.HasShared && len(all) == 1 && !all[0].arrived
	if moving && (inShared || mayHaveSharedCopy) { // the meta group decides, and not the catalogue
		return "", false
	}
	complete := slices.DeleteFunc(slices.Clone(all), func(one streamCopy) bool { return !one.complete })
	switch len(complete) {
	case 0:
		return "", moving
	case 1:
		return complete[0].source.Store, true
	}
	i := slices.IndexFunc(complete, func(one streamCopy) bool { return one.source.Store == listed })
	if i < 0 {
		return "", false
	}
	isNewer := func(one streamCopy) bool { return one.moving && one.last > complete[i].last }
	return listed, !slices.ContainsFunc(complete, isNewer)
}

func copiesIn(ctx context.Context, source storage.Reader) (map[store.StreamID]streamCopy, error) {
	found := make(map[store.StreamID]streamCopy)
	err := storage.EachLog(ctx, source, func(l *storage.LogInfo) error {
		id := store.StreamOfLog(l.ID)
		switch _, listed := found[id]; {
		case rollout.IsModuleLog(l.ID): // a start merges the deployments of all stores
		case l.ID == id.MessageLog() || !listed:
			found[id] = streamCopy{label: l.Label, last: l.Last}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = storage.EachDocument(ctx, source, func(d *storage.Document) error {
		if id, ofStream := store.StreamOfDocument(d.Key); ofStream {
			one := found[id]
			one.complete = one.complete || IsStreamDocument(d.Key)
			one.moving = one.moving || d.Key[0] == moveKind
			one.arrived = one.arrived || d.Key[0] == moveKind && len(d.Value) > 0
			found[id] = one
		}
		return nil
	})
	return found, err
}

func withoutOtherCopies(source Source, homes map[store.StreamID]string) storage.Reader {
	keeps := func(id store.StreamID) bool {
		home, contested := homes[id]
		return !contested || home == source.Store
	}
	return onlyStreams(source.Reader, keeps)
}

func onlyStreams(from storage.Reader, keeps func(store.StreamID) bool) storage.Reader {
	return filter{
		Reader:   from,
		keepsLog: func(id storage.LogID) bool { return keeps(store.StreamOfLog(id)) },
		keepsDocument: func(key []byte) bool {
			id, ofStream := store.StreamOfDocument(key)
			return !ofStream || keeps(id)
		},
	}
}
