package process

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
)

// lane is a call in which many frames are asked and answered, in any order.
type lane struct {
	stream     grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame]
	cancel     context.CancelFunc // of the stream
	sending    sync.Mutex         // held while something is sent
	unanswered atomic.Int64       // frames that were sent

	mu      sync.Mutex // guards all below
	last    uint64
	waiting map[uint64]chan []byte // by the id of the question
	broken  error                  // why there are no more answers
}

// openLane begins to listen on a call.
func openLane(stream grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame], cancel context.CancelFunc) *lane {
	l := &lane{stream: stream, cancel: cancel, waiting: make(map[uint64]chan []byte)}
	go l.listen()
	return l
}

// listen hands answers to whoever waits for them, until there are no more.
func (l *lane) listen() {
	defer l.cancel()
	for {
		m, err := l.stream.Recv()
		l.mu.Lock()
		if err != nil {
			l.broken = err
			for id, answer := range l.waiting {
				close(answer)
				delete(l.waiting, id)
			}
			l.mu.Unlock()
			return
		}
		l.unanswered.Add(-1)
		answer := l.waiting[m.GetId()] // nil for one that came too late, or was never asked
		delete(l.waiting, m.GetId())
		l.mu.Unlock()
		if answer != nil {
			answer <- m.GetFrame()
		}
	}
}

// ask sends a frame and returns the answer to it. It waits for grace beyond the deadline of ctx, and an answer in that
// time gives errLate.
func (l *lane) ask(ctx context.Context, frame []byte, grace time.Duration) ([]byte, error) {
	question := &pluginpb.Frame{Frame: frame}
	if deadline, ok := ctx.Deadline(); ok {
		question.Timeout = int64(max(time.Until(deadline), 1))
	}
	answer := make(chan []byte, 1)
	l.mu.Lock()
	if l.broken != nil {
		l.mu.Unlock()
		return nil, l.broken
	}
	l.last++
	question.Id = l.last
	l.waiting[question.Id] = answer
	l.mu.Unlock()
	if err := l.send(ctx, question); err != nil {
		l.forget(question.Id)
		return nil, l.why(err)
	}
	select {
	case frame, ok := <-answer:
		if !ok {
			return nil, l.why(nil)
		}
		return frame, nil
	case <-ctx.Done():
	}
	defer l.forget(question.Id)
	if grace > 0 && passed(ctx) {
		select {
		case _, ok := <-answer:
			if ok {
				return nil, errLate
			}
		case <-time.After(grace):
		}
	}
	return nil, context.Cause(ctx)
}

// send can have to wait behind frames that the plugin has not taken. If the deadline passes meanwhile the lane is given up: nothing else
// ends that wait.
func (l *lane) send(ctx context.Context, question *pluginpb.Frame) error {
	l.sending.Lock()
	defer l.sending.Unlock()
	if deadline, ok := ctx.Deadline(); l.unanswered.Add(1) != 1 && ok {
		defer time.AfterFunc(max(time.Until(deadline), ending), l.cancel).Stop()
	}
	return l.stream.Send(question)
}

// ended reports whether there are no more answers.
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

// errLaneEnded is why nothing comes over a lane that the plugin has ended without an error.
var errLaneEnded = errors.New("the plugin stopped responding")

// why says why there is no answer: what sending says is less than what listening does.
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
