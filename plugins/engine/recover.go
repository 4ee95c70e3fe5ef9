package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// connect begins a session of the store that the stream lies in.
func (s *Stream) connect(ctx context.Context, store string) error {
	session, err := s.engine.stores.Open(ctx, store)
	if err != nil {
		return fmt.Errorf("stream %q: %w", s.name.Stream, err)
	}
	s.store.Store, s.store.missing = session.Store, func() { s.engine.tasks.Go(s.probe) }
	s.sit(store, &session, 0)
	if why := session.Opening.Unwritable; why != nil {
		s.stopped = fmt.Errorf("%w: %w", ErrStopped, why)
	}
	return nil
}

// sit notes what there is to know of the store that the stream lies in, and the last batch that it got.
func (s *Stream) sit(store string, session *Session, number uint64) {
	s.place, s.epoch, s.number = store, session.Opening.Epoch, number
	s.lasting = session.Description.Capabilities&storage.Persistent != 0 || s.engine.pace.always
	s.limits, s.gauge, s.full = session.Description.Limits, session.Opening.Gauge, fullBytes
	if most := s.limits.Batch / 2; most > 0 {
		s.full = min(s.full, most)
	}
	if most := session.Opening.BatchBytes; most > 0 {
		s.full = min(s.full, most)
	}
}

// disconnect ends the session.
func (s *Stream) disconnect(ctx context.Context) error {
	_, err := s.store.Close(ctx)
	return err
}

// copies are the documents of one stream, by the store that has them. Mostly there is one.
type copies map[string]*storage.Document

// recover finds the streams in all stores.
func (e *Engine) recover(ctx context.Context) error {
	streams, marked := make(map[identity]copies), make(map[identity][]string)
	names := e.stores.Names()
	for _, store := range names {
		if err := e.survey(ctx, store, streams, marked); err != nil {
			return fmt.Errorf("finding the streams of store %q: %w", store, err)
		}
	}
	for id, found := range streams {
		store, err := e.valid(id, found, names)
		if err != nil {
			e.log.Error("A stream is not served", "id", hex.EncodeToString(id[:]), "error", err)
			delete(marked, id)
			continue
		}
		if err := e.take(ctx, id, store, found[store]); err != nil {
			return err
		}
	}
	e.miss(names)
	for id, stores := range marked {
		for _, store := range stores {
			if err := e.tidy(ctx, id, store); err != nil {
				e.log.Warn("The copy of a stream that has moved stays for now", "store", store, "error", err)
			}
		}
	}
	slices.SortFunc(e.found, func(a, b *Stream) int {
		return cmp.Or(a.created.Compare(b.created), bytes.Compare(a.id[:], b.id[:]))
	})
	return nil
}

// survey lists what a store has of streams, and which of them were moving from or to it.
func (e *Engine) survey(ctx context.Context, store string, streams map[identity]copies, marked map[identity][]string) error {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return err
	}
	documents, err := documentsFrom(ctx, session, []byte(streamDocuments))
	marks, failed := documentsFrom(ctx, session, []byte(moveDocuments))
	if err := errors.Join(err, failed, closeSession(ctx, session)); err != nil {
		return err
	}
	for i := range documents {
		id, err := identityOf(streamDocuments, documents[i].Key)
		if err != nil {
			return err
		}
		if streams[id] == nil {
			streams[id] = make(copies)
		}
		streams[id][store] = &documents[i]
	}
	for i := range marks {
		id, err := identityOf(moveDocuments, marks[i].Key)
		if err != nil {
			return err
		}
		marked[id] = append(marked[id], store)
	}
	return nil
}

// errAbsent: the store that has a stream is not configured.
var errAbsent = errors.New("its store is not configured, and what others have of it may be old")

// valid tells which copy of a stream counts: the one that the catalogue names.
func (e *Engine) valid(id identity, found copies, names []string) (string, error) {
	where := e.stores.Where(id.log(messagesLog))
	if found[where] != nil {
		return where, nil
	}
	if where != "" && !slices.Contains(names, where) {
		return "", fmt.Errorf("%w: %q", errAbsent, where)
	}
	return slices.Min(slices.Collect(maps.Keys(found))), nil
}

// tidy ends what a move has left in a store: a copy, unless it is the stream itself.
func (e *Engine) tidy(ctx context.Context, id identity, store string) error {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return err
	}
	number := uint64(0)
	if s := e.streams[id]; s != nil && s.place == store {
		err = apply(ctx, &session, &number, []storage.Op{{Kind: storage.Delete, Document: storage.Document{Key: id.mark()}}})
	} else {
		err = discard(ctx, &session, id, &number)
	}
	return errors.Join(err, closeSession(ctx, session))
}

// documentsFrom lists all documents whose keys begin with a prefix.
func documentsFrom(ctx context.Context, store storage.Store, prefix []byte) (all []storage.Document, err error) {
	const most = 256
	from, to := prefix, slices.Clone(prefix)
	to[len(to)-1]++
	for {
		page, err := store.Documents(ctx, from, to, most)
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) < most {
			return all, nil
		}
		from = append(slices.Clone(page[most-1].Key), 0)
	}
}

func closeSession(ctx context.Context, s Session) error {
	_, err := s.Close(ctx)
	return err
}

// take rebuilds the stream of a document.
func (e *Engine) take(ctx context.Context, id identity, store string, d *storage.Document) error {
	var kept document
	if err := json.Unmarshal(d.Value, &kept); err != nil {
		return fmt.Errorf("document %q: %w", d.Key, err)
	}
	s := &Stream{engine: e, id: id, name: kept.Name, created: kept.Created}
	if err := s.connect(ctx, store); err != nil {
		return err
	}
	if err := s.reload(ctx); err != nil {
		return errors.Join(fmt.Errorf("stream %q: %w", kept.Name.Stream, err), s.disconnect(ctx))
	}
	e.relabel(s)
	e.streams[id] = s
	e.found = append(e.found, s)
	return nil
}
