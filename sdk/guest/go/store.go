//go:build wasip1

package guest

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

// callStore dispatches a call to the open store.
func callStore(q *frame.Question, r *frame.Reply) (err error) {
	ctx := context.Background()
	switch q.Call {
	case frame.Apply:
		store.SetLimit(q.Context.Limit)
		r.Applied, err = apply(q.Batches)
	case frame.Sync:
		err = store.Sync(ctx)
	case frame.Read:
		if q.Query == nil {
			return errors.New("a read without a query")
		}
		err = store.ReadPage(ctx, q, &r.Page)
	case frame.Logs:
		r.Logs, err = store.Logs(ctx, q.Log, int(q.Count))
	case frame.Documents:
		if q.Bounded && q.To == nil {
			q.To = []byte{}
		}
		r.Documents, err = store.Documents(ctx, q.From, q.To, int(q.Count))
	case frame.Check:
		r.Slice, err = store.Check(ctx, q.Cursor, q.Count)
	case frame.Gauge, frame.PrepareCredentials, frame.CommitCredentials, frame.AnnounceShutdown:
		err = store.AnswerOptional(ctx, q, r)
	case frame.Reopen:
		r.Opening, err = store.Reopen(ctx)
	case frame.Close:
		r.State, err = store.Close(ctx)
	default:
		err = fmt.Errorf("%s: %w", q.Call, errors.ErrUnsupported)
	}
	return err
}

// apply submits batches and waits until they are done. The broker has already checked their epochs and numbers.
func apply(batches []storage.Batch) (applied int, err error) {
	finished := make(chan error, len(batches))
	submitted := 0
	for i := range batches {
		if err = store.Submit(&batches[i], func(err error) { finished <- err }); err != nil {
			break
		}
		submitted++
	}
	for range submitted {
		if failed := <-finished; failed != nil {
			return applied, failed
		}
		applied++
	}
	return applied, err
}
