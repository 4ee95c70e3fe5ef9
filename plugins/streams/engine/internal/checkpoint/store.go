package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// Store is where a stream's checkpoint log and its messages can be read. It is immutable.
type Store struct {
	Reader        storage.Reader
	Log, Messages storage.LogID
	// OnDamage is called before a page is rebuilt from a range of messages, perhaps with the stream locked.
	OnDamage func(messages storage.Range, cause error)
}

// readTimeout limits a read on behalf of the index, whose queries have no context.
const readTimeout = 30 * time.Second

// readBytes limits one read of summaries. Its buffer is a large part of what a restart allocates.
const readBytes = 64 << 10

// each visits those of the listed records of the log that exist.
func (s *Store) each(ctx context.Context, seqs []uint64, visit func(*storage.Record) error) error {
	var f storage.Frame
	for len(seqs) > 0 {
		q := storage.Query{Log: s.Log, Seqs: seqs, Fields: storage.AllFields, MaxBytes: readBytes}
		if err := s.Reader.Read(ctx, &q, &f); err != nil {
			return err
		}
		for i := range f.Records {
			if err := visit(&f.Records[i]); err != nil {
				return err
			}
		}
		if !f.More {
			break
		}
		seqs = seqs[f.Next:]
	}
	return nil
}

// extent is an extent of the index with its place in the log. It is the extent's index.Source.
type extent struct {
	*index.Extent
	location // of its entry
	// Set if it is in Log.urgent or Log.postponed.
	isUrgent, isPostponed bool

	// These need no lock.
	store     *Store
	records   storage.Range            // the summary and the pages
	unwritten atomic.Pointer[[][]byte] // their payloads, until the store has them
}

// extentPayload returns the summary or page in a record.
func extentPayload(r *storage.Record) ([]byte, error) {
	if len(r.Payload) == 0 || r.Payload[0] != recordOfExtent {
		return nil, fmt.Errorf("%w: record %d is something else", index.ErrDamaged, r.Seq)
	}
	return r.Payload[1:], nil
}

// Page implements index.Source.
func (x *extent) Page(number int) (page []byte, err error) {
	if payloads := x.unwritten.Load(); payloads != nil {
		return (*payloads)[1+number][1:], nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	seq := x.records.First + 1 + uint64(number)
	err = x.store.each(ctx, []uint64{seq}, func(r *storage.Record) (err error) {
		page, err = extentPayload(r)
		return err
	})
	var damage *storage.DamageError
	switch {
	case errors.As(err, &damage), errors.Is(err, storage.ErrNoLog):
		return nil, fmt.Errorf("%w: %v", index.ErrDamaged, err)
	case err == nil && page == nil:
		return nil, fmt.Errorf("%w: record %d is missing", index.ErrDamaged, seq)
	}
	return page, err
}

// Messages implements index.Source.
func (x *extent) Messages(first, last uint64, cause error, visit func(uint64, []byte, index.Size)) error {
	s, messages := x.store, storage.Range{First: first, Last: last}
	s.OnDamage(messages, cause)
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	err := storage.EachRecord(ctx, s.Reader, s.Messages, messages, func(page []storage.Record) error {
		for i := range page {
			r := &page[i]
			visit(r.Seq, r.Subject, index.NewSize(r.Size(), len(r.Header) > 0))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w; reading the messages instead: %w", cause, err)
	}
	return nil
}
