package engine

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
)

// Reassign gives streams to another account, while no engine has their store open. It changes only each stream's
// document, atomically, and calls done after that. The labels of the logs keep the former account. Internal use: only
// the store commands need it.
func Reassign(ctx context.Context, stores Stores, store string, names []Name, account string, done func(Name)) error {
	session, err := stores.Open(ctx, store)
	if err != nil {
		return err
	}
	defer session.Close(ctx) //nolint:errcheck // its writes were durable
	local := storeio.NewLocal(numbered(&session))
	documents, err := storeio.Documents(ctx, local, []byte(layout.StreamPrefix))
	if err != nil {
		return err
	}
	for i := range documents {
		document, err := decodeDocument[streamDocument](&documents[i])
		if err != nil {
			return err
		}
		id, err := layout.ParseKey(layout.StreamPrefix, documents[i].Key)
		if err != nil {
			return err
		}
		if !slices.Contains(names, document.Name) {
			continue
		}
		name := document.Name
		name.Account = account
		if err := editDocument(ctx, local, &documents[i], func(d *streamDocument) { d.Name = name }); err != nil {
			return err
		}
		// The catalogue names the stream while its store is not configured.
		if err := stores.Place(id.Log(layout.Messages), store, name.label(layout.Messages)); err != nil {
			return err
		}
		done(name)
	}
	return nil
}
