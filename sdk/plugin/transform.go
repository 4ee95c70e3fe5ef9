package plugin

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/transform"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// maxBatches is the maximum number of batches of one lane that are transformed concurrently.
const maxBatches = 64

// transformerServer implements the Transformer gRPC service.
type transformerServer struct {
	pluginpb.UnimplementedTransformerServer
	server *server
}

// Transform implements pluginpb.TransformerServer.
func (t transformerServer) Transform(stream grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]) error {
	i, err := t.server.lookup(stream.Context())
	if err != nil {
		return err
	}
	if i.transformer == nil {
		return status.Error(codes.FailedPrecondition, "the open driver is not a transformer")
	}
	l := &lane{transformer: i.transformer, stream: stream, slots: make(chan struct{}, maxBatches)}
	defer l.working.Wait()
	for {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		l.slots <- struct{}{}
		l.working.Add(1)
		go l.handle(request)
	}
}

// lane is one Transform stream and its batches in flight.
type lane struct {
	transformer transform.Transformer
	stream      grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]
	sending     sync.Mutex    // serializes stream.Send
	slots       chan struct{} // semaphore: one element for each batch in flight
	working     sync.WaitGroup
}

// batchBuffers is the reusable memory for one batch.
type batchBuffers struct {
	batch  transform.Batch
	answer transform.Answer
	frame  []byte
}

var bufferPool = sync.Pool{New: func() any { return new(batchBuffers) }}

// handle transforms one batch and sends the answer.
func (l *lane) handle(request *pluginpb.Frame) {
	defer l.working.Done()
	defer func() { <-l.slots }()
	w := bufferPool.Get().(*batchBuffers)
	defer bufferPool.Put(w)
	w.answer.Reset()
	err := frame.ReadBatch(request.GetFrame(), &w.batch)
	if err == nil {
		err = l.transform(w, time.Duration(request.GetTimeout()))
	}
	w.frame = frame.AppendAnswer(w.frame[:0], &w.answer, err)
	l.sending.Lock()
	defer l.sending.Unlock()
	// Send fails only if the broker has disconnected.
	_ = l.stream.Send(&pluginpb.Frame{Id: request.GetId(), Frame: w.frame})
}

func (l *lane) transform(w *batchBuffers, timeout time.Duration) (err error) {
	defer recoverPanic(&err)
	ctx := l.stream.Context()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	if w.batch.Account != "" {
		ctx = context.WithValue(ctx, accountKey{}, w.batch.Account)
	}
	return l.transformer.Transform(ctx, &w.batch, &w.answer)
}
