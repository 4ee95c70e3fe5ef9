package engine

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Reassign gives streams to another account, while no engine has their store open. It changes each stream's
// document and labels, atomically, and calls done after that. In a store that cannot relabel, the labels keep the
// former account, until mendLabels finds them in one that can. Internal use: only the store commands need it.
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
		labels, err := relabelOps(ctx, &session, id, name)
		if err != nil {
			return err
		}
		err = editDocument(ctx, local, &documents[i], func(d *streamDocument) { d.Name = name }, labels...)
		if err != nil {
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

// relabelOps returns the operations that put a name into the labels of a stream's logs, which SQL views show.
func relabelOps(ctx context.Context, session *Session, id layout.StreamID, name Name) (ops []storage.Op, _ error) {
	if session.Description.Capabilities&storage.Relabels == 0 {
		return nil, nil
	}
	kinds := append(layout.RequiredLogs[:], layout.Checkpoints)
	logs, err := session.Logs(ctx, id.Log(layout.Messages), len(kinds))
	for _, kind := range kinds {
		if slices.ContainsFunc(logs, func(l storage.LogInfo) bool { return l.ID == id.Log(kind) }) {
			ops = append(ops, storage.Op{Kind: storage.Relabel, Log: id.Log(kind), Label: name.label(kind)})
		}
	}
	return ops, err
}

// mendLabels relabels the streams of a store whose labels have a former account. They were reassigned in a store that
// cannot relabel, or by an earlier release.
func (inv *inventory) mendLabels(ctx context.Context, stores Stores, store string) error {
	session, err := stores.Open(ctx, store)
	if err != nil {
		return err
	}
	defer storeio.Close(ctx, session) //nolint:errcheck // its writes were durable
	if session.Description.Capabilities&storage.Relabels == 0 {
		return nil
	}
	local := storeio.NewLocal(numbered(&session))
	return storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		id := layout.StreamID(l.ID[:len(layout.StreamID{})])
		stored := inv.copies[id][store]
		if stored == nil || l.ID != id.Log(layout.Messages) || l.Label == "" { // a sealed store has no labels
			return nil
		}
		document, err := decodeDocument[streamDocument](stored)
		if err != nil || document.Name.label(layout.Messages) == l.Label {
			return nil // loading the stream reports an error
		}
		ops, err := relabelOps(ctx, &session, id, document.Name)
		if err != nil {
			return err
		}
		return local.Apply(ctx, ops...)
	})
}
