package plugin

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/trellismq/trellis/sdk/internal/pluginstore"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// storeServer implements the Store gRPC service.
type storeServer struct {
	pluginpb.UnimplementedStoreServer
	server *server
}

func (s storeServer) lookup(ctx context.Context) (*pluginstore.Store, error) {
	i, err := s.server.lookup(ctx)
	if err != nil {
		return nil, err
	}
	if i.store == nil {
		return nil, status.Error(codes.FailedPrecondition, "the open driver is not a store")
	}
	return i.store, nil
}

// Submit implements pluginpb.StoreServer. There is one call for each epoch.
func (s storeServer) Submit(stream grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]) error {
	store, err := s.lookup(stream.Context())
	if err != nil {
		return err
	}
	a := &acknowledger{}
	a.changed.L = &a.mu
	senderDone := make(chan struct{})
	go func() {
		defer close(senderDone)
		a.sendAcks(stream)
	}()
	for err == nil {
		var m *pluginpb.Frame
		m, err = stream.Recv()
		if err == nil {
			a.submitFrame(store, m.GetFrame())
		}
	}
	a.finish()
	<-senderDone
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// acknowledger submits batches to a store and acknowledges them to the broker when they are done.
type acknowledger struct {
	mu       sync.Mutex // guards all below
	changed  sync.Cond  // signals changes of the fields below
	queued   uint64     // number of the last batch that the store has queued
	done     uint64     // number of the last batch that is done
	failed   error      // the error of the batch after done
	finished bool       // no more batches will arrive
}

// submitFrame submits the batches of a frame. It drops those after a failed one; the broker infers their outcome.
func (a *acknowledger) submitFrame(store *pluginstore.Store, text []byte) {
	var q frame.Question
	err := frame.ReadQuestion(text, &q)
	store.SetLimit(q.Context.Limit)
	for i := 0; i < len(q.Batches) && err == nil; i++ {
		err = a.submitBatch(store, &q.Batches[i])
	}
	if err != nil {
		a.waitDone()
		a.record(0, err)
	}
}

// waitDone waits until all queued batches are done, or one has failed.
func (a *acknowledger) waitDone() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.done < a.queued && a.failed == nil {
		a.changed.Wait()
	}
}

// submitBatch submits one batch. While the store is busy, it waits for an earlier batch and retries.
func (a *acknowledger) submitBatch(store storage.Store, batch *storage.Batch) error {
	for {
		a.mu.Lock()
		before, failed := a.done, a.failed
		a.mu.Unlock()
		if failed != nil {
			return failed
		}
		err := store.Submit(batch, func(err error) { a.record(batch.Number, err) })
		if !errors.Is(err, storage.ErrBusy) {
			if err == nil {
				a.mu.Lock()
				a.queued = batch.Number
				a.mu.Unlock()
			}
			return err
		}
		a.mu.Lock()
		for a.done == before && a.failed == nil {
			a.changed.Wait()
		}
		a.mu.Unlock()
	}
}

// record records that a batch is done or has failed. It ignores everything after the first failure.
func (a *acknowledger) record(number uint64, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.failed != nil:
	case err != nil:
		a.failed = err
	default:
		a.done = number
	}
	a.changed.Broadcast()
}

// finish waits for the queued batches, and then lets sendAcks return.
func (a *acknowledger) finish() {
	a.waitDone()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.finished = true
	a.changed.Broadcast()
}

// sendAcks sends the number of the last done batch to the broker whenever it changes. It returns after a failure or
// after finish.
func (a *acknowledger) sendAcks(stream grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]) {
	var acked uint64
	var text []byte
	for {
		a.mu.Lock()
		for a.done == acked && a.failed == nil && !a.finished {
			a.changed.Wait()
		}
		reply := frame.Reply{Applied: int(a.done), Failure: a.failed}
		fresh := a.done != acked || a.failed != nil
		a.mu.Unlock()
		if !fresh {
			return
		}
		acked = uint64(reply.Applied)
		text = frame.AppendReply(text[:0], frame.Apply, &reply)
		if stream.Send(&pluginpb.Frame{Frame: text}) != nil || reply.Failure != nil {
			return
		}
	}
}

// pages pools the frames for reads.
var pages = sync.Pool{New: func() any { return new(storage.Frame) }}

// Ask implements pluginpb.StoreServer.
func (s storeServer) Ask(ctx context.Context, m *pluginpb.Frame) (*pluginpb.Frame, error) {
	store, err := s.lookup(ctx)
	if err != nil {
		return nil, err
	}
	var q frame.Question
	if err := frame.ReadQuestion(m.GetFrame(), &q); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	page := pages.Get().(*storage.Frame)
	defer pages.Put(page)
	reply := &frame.Reply{}
	switch q.Call {
	case frame.Sync:
		reply.Failure = store.Sync(ctx)
	case frame.Read:
		if q.Query == nil {
			q.Query = new(storage.Query)
		}
		reply.Failure = store.ReadPage(ctx, &q, page)
		if reply.Failure == nil {
			reply.Page = *page
		}
	case frame.Logs:
		reply.Logs, reply.Failure = store.Logs(ctx, q.Log, int(q.Count))
	case frame.Documents:
		if q.Bounded && q.To == nil {
			q.To = []byte{}
		}
		reply.Documents, reply.Failure = store.Documents(ctx, q.From, q.To, int(q.Count))
	case frame.Check:
		reply.Slice, reply.Failure = store.Check(ctx, q.Cursor, q.Count)
	case frame.Gauge, frame.PrepareCredentials, frame.CommitCredentials, frame.AnnounceShutdown:
		reply.Failure = store.AnswerOptional(ctx, &q, reply)
	case frame.Reopen:
		reply.Opening, reply.Failure = store.Reopen(ctx)
	default:
		return nil, status.Errorf(codes.Unimplemented, "stores have no call %s", q.Call)
	}
	return &pluginpb.Frame{Frame: frame.AppendReply(nil, q.Call, reply)}, nil
}
