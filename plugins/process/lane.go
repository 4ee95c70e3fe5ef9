package process

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
)

// lane is a gRPC stream that multiplexes requests and responses.
type lane struct {
	stream     grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame]
	cancel     context.CancelFunc // of the stream
	sending    sync.Mutex         // held while something is sent
	unanswered atomic.Int64       // frames that were sent

	mu      sync.Mutex // guards all below
	last    uint64
	waiting map[uint64]chan *pluginpb.Frame // by request ID
	broken  error                           // why the stream has ended
}

// responsePool holds decoded responses of up to maxPooledResponse bytes, whose memory the codec reuses.
var responsePool = sync.Pool{New: func() any { return new(pluginpb.Frame) }}

const maxPooledResponse = 2 << 20

// recycle gives back a response to which nothing refers any more. It may be nil.
func recycle(response *pluginpb.Frame) {
	if response != nil && cap(response.GetFrame()) <= maxPooledResponse {
		responsePool.Put(response)
	}
}

// openLane starts receiving on a stream.
func openLane(stream grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame], cancel context.CancelFunc) *lane {
	l := &lane{stream: stream, cancel: cancel, waiting: make(map[uint64]chan *pluginpb.Frame)}
	go l.listen()
	return l
}

// listen passes responses to their callers until the stream ends.
func (l *lane) listen() {
	defer l.cancel()
	for {
		m := responsePool.Get().(*pluginpb.Frame)
		err := l.stream.RecvMsg(m)
		l.mu.Lock()
		if err != nil {
			l.broken = cmp.Or(l.broken, err)
			for id, answer := range l.waiting {
				close(answer)
				delete(l.waiting, id)
			}
			l.mu.Unlock()
			return
		}
		l.unanswered.Add(-1)
		answer := l.waiting[m.GetId()] // nil for a late or unsolicited response
		delete(l.waiting, m.GetId())
		l.mu.Unlock()
		if answer != nil {
			answer <- m
		}
	}
}

// ask sends a frame and returns its response. It waits for grace beyond the deadline of ctx, and a response in that
// time comes with errLate.
func (l *lane) ask(ctx context.Context, frame []byte, grace time.Duration) (*pluginpb.Frame, error) {
	question := &pluginpb.Frame{Frame: frame}
	if deadline, ok := ctx.Deadline(); ok {
		question.Timeout = int64(max(time.Until(deadline), 1))
	}
	answer := make(chan *pluginpb.Frame, 1)
	l.mu.Lock()
	if l.broken != nil {
		l.mu.Unlock()
		return nil, l.broken
	}
	l.last++
	question.Id = l.last
	l.waiting[question.Id] = answer
	l.mu.Unlock()
	if err := l.send(ctx, question); err != nil && !errors.Is(err, io.EOF) { // for io.EOF, listen gets the cause
		l.forget(question.Id)
		return nil, l.why(err)
	}
	select {
	case response, ok := <-answer:
		if !ok {
			return nil, l.why(nil)
		}
		return response, nil
	case <-ctx.Done():
	}
	defer l.forget(question.Id)
	if grace > 0 && deadlinePassed(ctx) {
		select {
		case response, ok := <-answer:
			if ok {
				return response, errLate
			}
		case <-time.After(grace):
		}
	}
	return nil, context.Cause(ctx)
}

// send may block behind frames that the plugin has not read. If the deadline passes meanwhile, it cancels the lane,
// which is the only way to unblock it.
func (l *lane) send(ctx context.Context, question *pluginpb.Frame) error {
	l.sending.Lock()
	defer l.sending.Unlock()
	if deadline, ok := ctx.Deadline(); l.unanswered.Add(1) != 1 && ok {
		defer time.AfterFunc(max(time.Until(deadline), exitGrace), l.cancel).Stop()
	}
	return l.stream.Send(question)
}

// isWaiting implements streamUser.
func (l *lane) isWaiting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) > 0
}

// errLaneIdle means that a request was not sent, because its lane had just been closed for lack of use.
var errLaneIdle = errors.New("the idle stream to the plugin was closed")

// idle implements streamUser. It closes an unused lane, since any frame would be a call of the transformer.
func (l *lane) idle() {
	l.mu.Lock()
	isUnused := len(l.waiting) == 0 && l.broken == nil
	if isUnused {
		l.broken = errLaneIdle
	}
	l.mu.Unlock()
	if !isUnused {
		return
	}
	time.AfterFunc(lateAnswer, l.cancel) // in case the plugin does not end its side
	l.sending.Lock()
	defer l.sending.Unlock()
	_ = l.stream.CloseSend() // never fails
}

// ended reports whether the stream has ended.
func (l *lane) ended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.broken != nil
}

func (l *lane) forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, id)
}

// errLaneEnded is the error of a lane that the plugin has closed without an error.
var errLaneEnded = errors.New("the plugin stopped responding")

// why returns the reason for a missing response. The receive error is more specific than the send error.
func (l *lane) why(sent error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.broken != nil:
		return l.broken
	case sent != nil:
		return sent
	}
	return errLaneEnded
}
