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

// maxBatches is how many batches of one lane a transformer works on at a time.
const maxBatches = 64

// transformerServer answers calls into transformers.
type transformerServer struct {
	pluginpb.UnimplementedTransformerServer
	server *server
}

// Transform implements pluginpb.TransformerServer.
func (t transformerServer) Transform(stream grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]) error {
	i, err := t.server.called(stream.Context())
	if err != nil {
		return err
	}
	if i.transformer == nil {
		return status.Error(codes.FailedPrecondition, "the open driver is not a transformer")
	}
	l := &lane{transformer: i.transformer, stream: stream, places: make(chan struct{}, maxBatches)}
	defer l.working.Wait()
	for {
		asked, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		l.places <- struct{}{}
		l.working.Add(1)
		go l.answer(asked)
	}
}

// lane is one row of batches on their way.
type lane struct {
	transformer transform.Transformer
	stream      grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]
	sending     sync.Mutex    // held while something is sent
	places      chan struct{} // one for each batch that is worked on
	working     sync.WaitGroup
}

// work is the memory of one batch. It is used again.
type work struct {
	batch  transform.Batch
	answer transform.Answer
	frame  []byte
}

var works = sync.Pool{New: func() any { return new(work) }}

// answer transforms a batch.
func (l *lane) answer(asked *pluginpb.Frame) {
	defer l.working.Done()
	defer func() { <-l.places }()
	w := works.Get().(*work)
	defer works.Put(w)
	w.answer.Reset()
	err := frame.ReadBatch(asked.GetFrame(), &w.batch)
	if err == nil {
		err = l.transform(w, time.Duration(asked.GetTimeout()))
	}
	w.frame = frame.AppendAnswer(w.frame[:0], &w.answer, err)
	l.sending.Lock()
	defer l.sending.Unlock()
	_ = l.stream.Send(&pluginpb.Frame{Id: asked.GetId(), Frame: w.frame}) // to a broker that is gone at worst
}

func (l *lane) transform(w *work, timeout time.Duration) (err error) {
	defer recovered(&err)
	ctx := l.stream.Context()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return l.transformer.Transform(ctx, &w.batch, &w.answer)
}
