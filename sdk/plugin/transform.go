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

// A further batch of a request is begun only in the first startingPart-th of its time, and while the response has fewer
// than maxResponse bytes.
const (
	startingPart = 16
	maxResponse  = 4 << 20
)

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
		request := requestPool.Get().(*pluginpb.Frame)
		err := stream.RecvMsg(request)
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

// requestPool holds answered requests of up to maxPooledRequest bytes, whose memory the codec reuses. Otherwise a flood
// would keep the garbage collector of a small plugin running.
var requestPool = sync.Pool{New: func() any { return new(pluginpb.Frame) }}

const maxPooledRequest = 2 << 20

// handle transforms the batches of one request, and sends their answers.
func (l *lane) handle(request *pluginpb.Frame) {
	defer l.working.Done()
	defer func() { <-l.slots }()
	w := bufferPool.Get().(*batchBuffers)
	defer bufferPool.Put(w)
	l.respond(w, request.GetFrame(), time.Duration(request.GetTimeout()))
	l.sending.Lock()
	defer l.sending.Unlock()
	// Send fails only if the broker has disconnected.
	_ = l.stream.Send(&pluginpb.Frame{Id: request.GetId(), Frame: w.frame})
	if cap(request.GetFrame()) <= maxPooledRequest {
		requestPool.Put(request)
	}
}

// respond fills w.frame with the answers to the batches in frames, one after the other. It leaves out the batches after
// one that fails, and those for which time or space is short. The broker sends them again.
func (l *lane) respond(w *batchBuffers, frames []byte, timeout time.Duration) {
	began := time.Now()
	ctx := l.stream.Context()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	w.frame = w.frame[:0]
	for {
		first, rest := frame.Cut(frames)
		err := l.transform(ctx, w, first)
		w.frame = frame.AppendAnswer(w.frame, &w.answer, err)
		failed := err != nil || w.answer.Answered() != len(w.batch.Messages)
		late := timeout > 0 && time.Since(began) > timeout/startingPart
		if len(rest) == 0 || failed || late || len(w.frame) >= maxResponse {
			return
		}
		frames = rest
	}
}

// transform calls the transformer with the batch in a frame.
func (l *lane) transform(ctx context.Context, w *batchBuffers, messages []byte) (err error) {
	defer recoverPanic(&err)
	w.answer.Reset()
	err = frame.ReadBatch(messages, &w.batch)
	if err != nil {
		return err
	}
	if w.batch.Account != "" {
		ctx = context.WithValue(ctx, accountKey{}, w.batch.Account)
	}
	return l.transformer.Transform(ctx, &w.batch, &w.answer)
}
