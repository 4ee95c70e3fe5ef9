package plugin

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// storeServer answers calls into stores.
type storeServer struct {
	pluginpb.UnimplementedStoreServer
	server *server
}

func (s storeServer) called(ctx context.Context) (storage.Store, error) {
	i, err := s.server.called(ctx)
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
	store, err := s.called(stream.Context())
	if err != nil {
		return err
	}
	a := &acknowledger{}
	a.changed.L = &a.mu
	told := make(chan struct{})
	go func() {
		defer close(told)
		a.tell(stream)
	}()
	for err == nil {
		var m *pluginpb.Frame
		m, err = stream.Recv()
		if err == nil {
			a.submit(store, m.GetFrame())
		}
	}
	a.finish()
	<-told
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// acknowledger hands batches to a store and tells the broker which are done.
type acknowledger struct {
	mu      sync.Mutex // guards all below
	changed sync.Cond  // of what follows
	taken   uint64     // number of the last batch that the store has taken
	done    uint64     // number of the last batch that is done
	failed  error      // why the one after it is not
	over    bool       // no more batches come
}

// submit hands the batches of a frame over. Those behind one that failed are dropped: the
// broker knows by itself what becomes of them.
func (a *acknowledger) submit(store storage.Store, text []byte) {
	var q frame.Question
	err := frame.ReadQuestion(text, &q)
	for i := 0; i < len(q.Batches) && err == nil; i++ {
		err = a.hand(store, &q.Batches[i])
	}
	if err != nil {
		a.settle()
		a.note(0, err)
	}
}

// settle waits until all that the store has taken is done, or one has failed.
func (a *acknowledger) settle() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.done < a.taken && a.failed == nil {
		a.changed.Wait()
	}
}

// hand hands a batch over, when the store has room for it.
func (a *acknowledger) hand(store storage.Store, batch *storage.Batch) error {
	for {
		a.mu.Lock()
		before, failed := a.done, a.failed
		a.mu.Unlock()
		if failed != nil {
			return failed
		}
		err := store.Submit(batch, func(err error) { a.note(batch.Number, err) })
		if !errors.Is(err, storage.ErrBusy) {
			if err == nil {
				a.mu.Lock()
				a.taken = batch.Number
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

// note notes that a batch is done, or failed. Only the first failure counts.
func (a *acknowledger) note(number uint64, err error) {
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

// finish says that no more batches come, once everything taken is done.
func (a *acknowledger) finish() {
	a.settle()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.over = true
	a.changed.Broadcast()
}

// tell tells the broker how far the store is, whenever that has changed, until it is over or
// has failed.
func (a *acknowledger) tell(stream grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]) {
	var told uint64
	var text []byte
	for {
		a.mu.Lock()
		for a.done == told && a.failed == nil && !a.over {
			a.changed.Wait()
		}
		reply := frame.Reply{Applied: int(a.done), Failure: a.failed}
		fresh := a.done != told || a.failed != nil
		a.mu.Unlock()
		if !fresh {
			return
		}
		told = uint64(reply.Applied)
		text = frame.AppendReply(text[:0], frame.Apply, &reply)
		if stream.Send(&pluginpb.Frame{Frame: text}) != nil || reply.Failure != nil {
			return
		}
	}
}

// pages is memory for what is read.
var pages = sync.Pool{New: func() any { return new(storage.Frame) }}

// Ask implements pluginpb.StoreServer.
func (s storeServer) Ask(ctx context.Context, m *pluginpb.Frame) (*pluginpb.Frame, error) {
	store, err := s.called(ctx)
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
		reply.Failure = store.Read(ctx, q.Query, page)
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
	case frame.Reopen:
		reply.Opening, reply.Failure = store.Reopen(ctx)
	default:
		return nil, status.Errorf(codes.Unimplemented, "stores have no call %s", q.Call)
	}
	return &pluginpb.Frame{Frame: frame.AppendReply(nil, q.Call, reply)}, nil
}
