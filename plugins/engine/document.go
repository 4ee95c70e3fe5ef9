package engine

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// document is what the store knows of a stream besides its logs.
type document struct {
	Name     Name
	Created  time.Time
	Settings Settings
	Config   []byte // the front's
	To       string // the store that it is moving to, if it is
}

// documentLocked has a step keep what is said of the stream.
func (s *Stream) documentLocked(st *step) {
	s.revision++
	value, err := json.Marshal(document{s.name, s.created, s.settings, s.config, s.destination})
	if err != nil {
		panic(fmt.Sprintf("a stream's settings cannot be written: %v", err)) // they are plain values
	}
	s.putLocked(st, storage.Document{Key: s.id.document(), Value: value, Revision: s.revision}, &s.spare)
}

// label is what those see who look into the store.
func (n Name) label(which byte) string {
	return fmt.Sprintf("%s %s/%s %s", n.Kind, n.Account, n.Stream, [...]string{messagesLog: "messages", consumersLog: "consumers", indexLog: "index", checkpointLog: "checkpoints"}[which])
}

// Names tells whose messages the logs of a store are, also where they have no labels.
func Names(ctx context.Context, store storage.Store) (map[storage.LogID]Name, error) {
	documents, err := documentsFrom(ctx, store, []byte(streamDocuments))
	if err != nil {
		return nil, err
	}
	names := make(map[storage.LogID]Name)
	for _, d := range documents {
		var kept document
		id, err := identityOf(streamDocuments, d.Key)
		if err == nil {
			err = json.Unmarshal(d.Value, &kept)
		}
		if err != nil {
			return nil, fmt.Errorf("document %q: %w", d.Key, err)
		}
		names[id.log(messagesLog)] = kept.Name
	}
	return names, nil
}
