package catchup

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// pageBytes is the size of the messages in one response.
const pageBytes = 1 << 20

// Source answers the requests of a Copier.
type Source struct {
	ID    layout.StreamID
	Store storage.Reader
	// Status returns an error if the replica cannot serve as a source.
	Status func() (Status, error)
	// ListIndex applies the function of that name to a committed state of the stream's index, and returns the status
	// that belongs to it.
	ListIndex func(context.Context, storage.Range) (IndexPage, Status, error)
}

// Answer returns the response to a request.
func (s *Source) Answer(ctx context.Context, request []byte) ([]byte, error) {
	k, r, err := decodeRequest(request)
	if err != nil {
		return nil, err
	}
	if k == askIndex {
		page, status, err := s.ListIndex(ctx, r)
		if err != nil {
			return nil, err
		}
		return page.append(status.append(nil)), nil
	}
	status, err := s.Status()
	if err != nil {
		return nil, err
	}
	switch response := status.append(nil); k {
	case askNewest:
		return s.appendNewest(ctx, response, r)
	case askMessages:
		return s.appendMessages(ctx, response, r)
	default:
		return s.appendManifest(ctx, response)
	}
}

// messageLog returns the state of a stream's message log.
func messageLog(ctx context.Context, store storage.Reader, id layout.StreamID) (*storage.LogState, error) {
	state, err := storeio.LogState(ctx, store, id.Log(layout.Messages))
	if err == nil && state == nil {
		err = storage.ErrNoLog
	}
	return state, err
}

func (s *Source) appendNewest(ctx context.Context, response []byte, r storage.Range) ([]byte, error) {
	state, err := messageLog(ctx, s.Store, s.ID)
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

func (s *Source) appendMessages(ctx context.Context, response []byte, r storage.Range) ([]byte, error) {
	var f storage.Frame
	q := storage.Query{
		Log: s.ID.Log(layout.Messages), From: r.First, To: r.Last, Fields: storage.AllFields,
		MaxBytes: pageBytes, MaxRecords: pageBytes / recordOverhead,
	}
	if err := s.Store.Read(ctx, &q, &f); err != nil {
		return nil, err
	}
	next, size := uint64(0), 2*recordOverhead
	if f.More {
		next = f.Next
	}
	for i := range f.Records {
		size += f.Records[i].Size() + recordOverhead
	}
	return appendRecords(appendUints(slices.Grow(response, size), next), f.Records), nil
}

func (s *Source) appendManifest(ctx context.Context, response []byte) ([]byte, error) {
	state, err := messageLog(ctx, s.Store, s.ID)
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
	if m.consumers, err = s.readLog(ctx, layout.Consumers); err != nil {
		return nil, err
	}
	if m.metadata, err = s.readLog(ctx, layout.Metadata); err != nil {
		return nil, err
	}
	return m.append(response), nil
}

// readLog returns all records of a log whose records have only a payload.
func (s *Source) readLog(ctx context.Context, log layout.Log) (all []storage.Record, err error) {
	err = storage.EachRecord(ctx, s.Store, s.ID.Log(log), storage.Range{First: 1}, func(page []storage.Record) error {
		for i := range page {
			all = append(all, storage.Record{Seq: page[i].Seq, Payload: slices.Clone(page[i].Payload)})
		}
		return nil
	})
	return all, err
}
