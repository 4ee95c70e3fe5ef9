package catchup

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// pageBytes is the size of the records in one response.
const pageBytes = 1 << 20

// framePool saves allocating the memory of every page anew.
var framePool sync.Pool

// Source answers the requests of a Copier.
type Source struct {
	ID    layout.StreamID
	Store storage.Reader
	// Unrepaired reads the store without asking other replicas for damaged messages.
	Unrepaired storage.Reader
	// Copying reports whether the replica gets the records that it lacks by a copy, and not from its Raft log.
	Copying func(context.Context) bool
	// Status returns an error if the replica cannot serve as a source.
	Status func() (Status, error)
	// ListIndex applies the function of that name to a committed state of the stream's index, and returns the status
	// that belongs to it.
	ListIndex func(context.Context, storage.Range) (IndexPage, Status, error)
	// Restrict makes the stream respect another replica's limits.
	Restrict func(context.Context, storage.Limits) error
}

// Answer returns the response to a request.
func (s *Source) Answer(ctx context.Context, encoded []byte) ([]byte, error) {
	q, err := decodeRequest(encoded)
	if err != nil {
		return nil, err
	}
	if q.kind == askReadable {
		return s.appendReadable(ctx, new(Status).append(nil), &q)
	}
	if q.kind == askIndex {
		page, status, err := s.ListIndex(ctx, q.span)
		if err != nil {
			return nil, err
		}
		return page.append(status.append(nil)), nil
	}
	status, err := s.Status()
	if err != nil {
		return nil, err
	}
	switch response := status.append(nil); q.kind {
	case askNewest:
		return s.appendNewest(ctx, response, q.span)
	case askRecords:
		if q.copied == asProof {
			ctx = storage.WithUncachedPass(ctx)
		}
		page, next, err := readPage(ctx, s.Store, s.ID.Log(q.log), q.span)
		if err != nil {
			return nil, err
		}
		defer framePool.Put(page)
		return appendPage(response, page.Records, next), nil
	case askManifest:
		return s.appendManifest(ctx, response, &q)
	default:
		return response, s.Restrict(ctx, q.limits)
	}
}

// logState returns the state of a log that must exist.
func logState(ctx context.Context, store storage.Reader, log storage.LogID) (*storage.LogState, error) {
	state, err := storeio.LogState(ctx, store, log)
	if err == nil && state == nil {
		err = storage.ErrNoLog
	}
	return state, err
}

func (s *Source) appendNewest(ctx context.Context, response []byte, r storage.Range) ([]byte, error) {
	state, err := logState(ctx, s.Store, s.ID.Log(layout.Messages))
	if err != nil {
		return nil, err
	}
	var f storage.Frame
	q := storage.Query{
		Log: s.ID.Log(layout.Messages), From: r.First, To: r.Last, Reverse: true, MaxRecords: 1,
		Fields: storage.AllFields,
	}
	if err := s.Store.Read(ctx, &q, &f); err != nil {
		return nil, err
	}
	return appendRecords(appendUints(response, state.First), f.Records), nil
}

// readPage returns the first records of a range in a frame from framePool, and the sequence to continue with or 0.
func readPage(
	ctx context.Context, store storage.Reader, log storage.LogID, r storage.Range,
) (page *storage.Frame, next uint64, err error) {
	page, ok := framePool.Get().(*storage.Frame)
	if !ok {
		page = new(storage.Frame)
	}
	q := storage.Query{
		Log: log, From: r.First, To: r.Last, Fields: storage.AllFields,
		MaxBytes: pageBytes, MaxRecords: pageBytes / recordOverhead,
	}
	if err := store.Read(ctx, &q, page); err != nil {
		framePool.Put(page)
		return nil, 0, err
	}
	if page.More {
		next = page.Next
	}
	return page, next, nil
}

func appendPage(response []byte, records []storage.Record, next uint64) []byte {
	size := 2 * recordOverhead
	for i := range records {
		size += records[i].Size() + recordOverhead
	}
	return appendRecords(appendUints(slices.Grow(response, size), next), records)
}

func (s *Source) appendManifest(ctx context.Context, response []byte, q *request) ([]byte, error) {
	state, err := logState(ctx, s.Store, s.ID.Log(layout.Messages))
	if err != nil {
		return nil, err
	}
	m := manifest{messages: storage.Range{First: state.First, Last: state.Last}}
	if m.documents, err = storeio.Documents(ctx, s.Store, s.ID.ConsumerKey("")); err != nil {
		return nil, err
	}
	stream, err := storeio.Document(ctx, s.Store, s.ID.ReplicaKey())
	if stream == nil {
		return nil, errors.Join(errors.New("cannot read the stream's document"), err)
	}
	m.documents = append(m.documents, *stream)
	for i, log := range stateLogs {
		if m.logs[i], err = s.readEnd(ctx, s.ID.Log(log), q.copied[i]); err != nil {
			return nil, err
		}
	}
	return m.append(response), nil
}

// readEnd returns the records of a log after a sequence.
func (s *Source) readEnd(ctx context.Context, log storage.LogID, after uint64) (logEnd, error) {
	state, err := logState(ctx, s.Store, log)
	if err != nil {
		return logEnd{}, err
	}
	end := logEnd{first: state.First}
	err = storage.EachRecord(ctx, s.Store, log, storage.Range{First: after + 1}, func(page []storage.Record) error {
		for _, r := range page {
			r.Subject, r.Header, r.Payload = slices.Clone(r.Subject), slices.Clone(r.Header), slices.Clone(r.Payload)
			end.records = append(end.records, r)
		}
		return nil
	})
	return end, err
}
