package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
)

// pipe is a frameStream whose other side is the test. Send blocks until the test takes the frame.
type pipe struct {
	grpc.ClientStream
	requests  chan *pluginpb.Frame
	responses chan *pluginpb.Frame
	ctx       context.Context
	end       context.CancelCauseFunc
	sendError error
	closed    atomic.Bool // by CloseSend
}

func newPipe(t *testing.T) *pipe {
	p := &pipe{requests: make(chan *pluginpb.Frame), responses: make(chan *pluginpb.Frame)}
	p.ctx, p.end = context.WithCancelCause(t.Context())
	return p
}

func (p *pipe) Send(m *pluginpb.Frame) error {
	if p.sendError != nil {
		return p.sendError
	}
	select {
	case p.requests <- &pluginpb.Frame{Id: m.GetId(), Timeout: m.GetTimeout(), Frame: []byte(string(m.GetFrame()))}:
		return nil
	case <-p.ctx.Done():
		return io.EOF
	}
}

func (p *pipe) SendMsg(m any) error { return p.Send(m.(*pluginpb.Frame)) }

func (p *pipe) RecvMsg(m any) error {
	select {
	case response := <-p.responses:
		m.(*pluginpb.Frame).Id, m.(*pluginpb.Frame).Frame = response.GetId(), response.GetFrame()
		return nil
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	}
}

func (p *pipe) Recv() (*pluginpb.Frame, error) {
	m := new(pluginpb.Frame)
	return m, p.RecvMsg(m)
}

func (p *pipe) CloseSend() error {
	p.closed.Store(true)
	return nil
}

// pipedLane is a lane over a pipe.
type pipedLane struct {
	*lane
	*pipe
}

func newPipedLane(t *testing.T) pipedLane {
	p := newPipe(t)
	return pipedLane{openLane(p, func() { p.end(nil) }), p}
}

// start asks in the background. The result is the response, the error and the wait.
func (l pipedLane) start(ctx context.Context, timeout, grace time.Duration) <-chan string {
	result := make(chan string, 1)
	go func() {
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		began := time.Now()
		response, err := l.ask(ctx, nil, grace)
		result <- fmt.Sprintf("%s, %v, %v", response.GetFrame(), err, time.Since(began))
	}()
	elapse(0)
	return result
}

func (l pipedLane) answer(request *pluginpb.Frame, text string) {
	l.responses <- &pluginpb.Frame{Id: request.GetId(), Frame: []byte(text)}
}

func TestLaneGivesEachCallerItsOwnResponseOrTheCauseOfItsEnd(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newPipedLane(t)
		first, firstRequest := l.start(t.Context(), 0, 0), <-l.requests
		second, secondRequest := l.start(t.Context(), time.Minute, 0), <-l.requests
		want(t, "timeouts", []int64{firstRequest.GetTimeout(), secondRequest.GetTimeout()}, []int64{0, 60e9})
		l.answer(secondRequest, "second")
		want(t, "second", <-second, "second, <nil>, 0s")
		want(t, "waiting", l.isWaiting(), true)
		l.answer(firstRequest, "first")
		want(t, "first", <-first, "first, <nil>, 0s")
		want(t, "waiting and ended", []bool{l.isWaiting(), l.ended()}, "[false false]")
		third, _ := l.start(t.Context(), 0, 0), <-l.requests
		l.end(errors.New("broken"))
		want(t, "third", <-third, ", broken, 0s")
		l.sendError = errors.New("it was sent")
		want(t, "later", <-l.start(t.Context(), 0, 0), ", broken, 0s")
		want(t, "waiting and ended", []bool{l.isWaiting(), l.ended()}, "[false true]")
	})
}

func TestLaneWaitsForALateResponseOnlyAfterADeadline(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newPipedLane(t)
		result, request := l.start(t.Context(), time.Second, time.Minute), <-l.requests
		elapse(2 * time.Second)
		l.answer(request, "late")
		want(t, "late", <-result, "late, "+errLate.Error()+", 2s")
		for grace, wait := range map[time.Duration]string{0: "1s", time.Minute: "1m1s"} {
			result, _ = l.start(t.Context(), time.Second, grace), <-l.requests
			want(t, "unanswered", <-result, ", context deadline exceeded, "+wait)
		}
		ctx, cancel := context.WithCancel(t.Context())
		result, _ = l.start(ctx, time.Second, time.Minute), <-l.requests
		cancel()
		want(t, "cancelled", <-result, ", context canceled, 0s")
		want(t, "waiting and ended", []bool{l.isWaiting(), l.ended()}, "[false false]")
		result, _ = l.start(t.Context(), time.Second, time.Minute), <-l.requests
		elapse(2 * time.Second)
		l.end(errGone)
		want(t, "ended after the deadline", <-result, ", context deadline exceeded, 2s")
	})
}

func TestLaneIsCancelledOnlyIfASendWithADeadlineIsStuckBehindAnother(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		answered, ended bool
		timeout         time.Duration
	}{
		"behind another": {false, true, time.Second}, "no deadline": {false, false, 0},
		"alone": {true, false, time.Second},
	} {
		subtest(t, name, func(t *testing.T) {
			l := newPipedLane(t)
			_, request := l.start(t.Context(), 0, 0), <-l.requests
			if test.answered {
				l.answer(request, "")
				elapse(0)
			}
			l.start(t.Context(), test.timeout, 0)
			elapse(time.Second - 1)
			want(t, "ended before the deadline", l.ended(), false)
			elapse(time.Minute)
			want(t, "ended", l.ended(), test.ended)
		})
	}
}

func TestLaneReportsAFailedSendUnlessTheStreamHasEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newPipedLane(t)
		l.sendError = errors.New("too large")
		want(t, "refused", []any{<-l.start(t.Context(), 0, 0), l.isWaiting()}, "[, too large, 0s false]")
		l.sendError = io.EOF
		result := l.start(t.Context(), 0, 0)
		elapse(time.Second)
		l.end(errors.New("the cause"))
		want(t, "ended", <-result, ", the cause, 1s")
	})
}

func TestIdleLaneIsClosedOnceItIsUnusedEvenIfThePluginKeepsItsSide(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newPipedLane(t)
		result, request := l.start(t.Context(), 0, 0), <-l.requests
		l.idle()
		want(t, "in use", []bool{l.closed.Load(), l.ended()}, "[false false]")
		l.answer(request, "")
		<-result
		l.idle()
		want(t, "closed and cancelled", []bool{l.closed.Load(), l.ctx.Err() != nil}, "[true false]")
		elapse(lateAnswer)
		want(t, "cancelled", l.ctx.Err(), context.Canceled)
		want(t, "a later call", <-l.start(t.Context(), 0, 0), ", "+errLaneIdle.Error()+", 0s")

		p := newPipe(t)
		released := make(chan struct{})
		broken := openLane(p, func() { close(released) })
		p.end(errGone)
		<-released
		broken.idle()
		_, err := broken.ask(t.Context(), nil, 0)
		want(t, "a broken lane keeps its cause", err, errGone)
	})
}

// pipedWriter is a writer over a pipe. It records the results of its batches.
type pipedWriter struct {
	*writer
	*pipe
	applied atomic.Int64
	results chan string
}

func newPipedWriter(t *testing.T, unwritable error) *pipedWriter {
	w := &pipedWriter{pipe: newPipe(t), results: make(chan string, 100)}
	w.writer = newWriter(w.pipe, &storage.Opening{Unwritable: unwritable}, func() int64 { return 7 },
		func() { w.applied.Add(1) })
	return w
}

// queue submits a batch that counts as size bytes.
func (w *pipedWriter) queue(number uint64, size int) error {
	defer elapse(0)
	op := storage.Op{Kind: storage.Put, Document: storage.Document{Value: make([]byte, size-batchOverhead)}}
	return w.submit(&storage.Batch{Number: number, Ops: []storage.Op{op}},
		func(err error) { w.results <- fmt.Sprint(number, " ", err) })
}

// take returns the numbers of the batches in the next frame.
func (w *pipedWriter) take(t *testing.T) (numbers []uint64) {
	var q frame.Question
	must(t, frame.ReadQuestion((<-w.requests).GetFrame(), &q))
	want(t, "limit", q.Context.Limit, 7)
	for _, b := range q.Batches {
		numbers = append(numbers, b.Number)
	}
	elapse(0)
	return numbers
}

// report sends a response, and returns the results that follow.
func (w *pipedWriter) report(applied int, failure error) (results []string) {
	reply := &frame.Reply{Applied: applied, Failure: failure}
	w.responses <- &pluginpb.Frame{Frame: frame.AppendReply(nil, frame.Apply, reply)}
	elapse(0)
	for len(w.results) > 0 {
		results = append(results, <-w.results)
	}
	return results
}

func TestQueuedBatchesAreSentTogetherAndDoneOnlyWhenSentAndReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newPipedWriter(t, nil)
		sizes := []int{1000, maxSendBytes - 1000, 1000, 1000, maxSendBytes + 1, 1000}
		for i, size := range sizes {
			must(t, w.queue(uint64(i+1), size))
		}
		want(t, "first frame", w.take(t), "[1]")
		want(t, "results", w.report(1, nil), "[1 <nil>]")
		want(t, "results of a repeated report", w.report(0, nil), "[]")
		want(t, "results of a report that is too high", w.report(99, nil), "[2 <nil> 3 <nil>]")
		want(t, "frames", [][]uint64{w.take(t), w.take(t), w.take(t), w.take(t)}, "[[2 3] [4] [5] [6]]")
		want(t, "pending", w.pending(), maxSendBytes+2001)
		want(t, "results of a failure", w.report(4, errors.New("full")),
			[]string{"4 <nil>", "5 full", "6 " + storage.ErrStopped.Error() + ": full"})
		want(t, "afterwards", []any{w.pending(), w.isWaiting(), w.applied.Load(), w.closed.Load()}, "[0 false 4 true]")
		w.retire()
		w.fail(errGone)
		wantError(t, w.why(), "full")
		must(t, w.settle(t.Context()))
	})
}

func TestWriterUsesItsWholeBudgetAndSettlesOnlyEarlierBatches(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newPipedWriter(t, nil)
		w.budget = 3000
		must(t, w.queue(1, 1000))
		settled := make(chan error, 1)
		go func() { settled <- w.settle(t.Context()) }()
		elapse(0)
		want(t, "above the budget", w.queue(2, 2001), storage.ErrBusy)
		must(t, w.queue(2, 2000))
		w.take(t)
		want(t, "settled early", len(settled), 0)
		w.report(1, nil)
		must(t, <-settled)
		w.take(t)
		w.retire()
		elapse(0)
		want(t, "retired", []any{w.queue(3, 1000), w.closed.Load(), len(w.results)}, []any{storage.ErrClosed, true, 0})
	})
}

func TestUnwritableStoreRefusesBatchesAndGarbageStopsAWriter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		stopped := fmt.Errorf("%w: full", storage.ErrStopped)
		for _, cause := range []error{errors.New("full"), stopped} {
			want(t, "error", newPipedWriter(t, cause).queue(1, 1000), stopped)
		}
		w := newPipedWriter(t, nil)
		w.responses <- &pluginpb.Frame{Frame: []byte("garbage")}
		elapse(0)
		wantError(t, w.why(), "the outcome of pending batches is unknown")
	})
}

// idleUser is a streamUser that records each notice that its stream is idle.
type idleUser struct {
	stream frameStream
	began  time.Time
	mu     sync.Mutex
	checks []time.Duration
	idles  []time.Duration
}

func (u *idleUser) isWaiting() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.checks = append(u.checks, time.Since(u.began))
	return false
}

func (u *idleUser) idle() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.idles = append(u.idles, time.Since(u.began))
}

func (u *idleUser) times() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return fmt.Sprint(u.checks, u.idles)
}

func TestRemoteStreamIsCheckedAtGrowingIntervalsUntilItEnds(t *testing.T) {
	t.Parallel()
	const checked = "[1.1s 1.2s 1.4s 1.8s 2.6s 4.2s 7.4s 13.8s 21s 41s] [21s 41s]"
	for name, test := range map[string]struct {
		router *router
		end    error // nil for CloseSend
		times  string
		resets int
	}{
		"closed": {new(router), nil, checked, 0}, "failed": {new(router), errGone, checked, 0},
		"reset": {new(router), errTestReset, checked, 1}, "local": {nil, errTestReset, "[] []", 0},
	} {
		subtest(t, name, func(t *testing.T) {
			p := newPipe(t)
			s := &session{connection: &connection{router: test.router, fromSDK: true}}
			s.resets = &resetHistory{log: slog.New(slog.DiscardHandler)}
			u := useStream(s, p, func(stream frameStream) *idleUser {
				return &idleUser{stream: stream, began: time.Now()}
			})
			elapse(time.Second)
			go func() { <-p.requests }()
			must(t, u.stream.Send(new(pluginpb.Frame)))
			elapse(45 * time.Second)
			p.end(test.end)
			if test.end == nil {
				must(t, u.stream.CloseSend())
			} else {
				_, err := u.stream.Recv()
				want(t, "error", err, test.end)
			}
			want(t, "a later Send", u.stream.Send(new(pluginpb.Frame)), io.EOF)
			elapse(time.Minute)
			want(t, "checks, idle times and resets", []any{u.times(), s.resets.recent()},
				[]any{test.times, test.resets})
		})
	}
}

// recordingStream is a stream that records what is sent, and has one result for all receives.
type recordingStream struct {
	grpc.ClientStream
	sent              []string
	sending, received error
}

func (s *recordingStream) SendMsg(m any) error {
	s.sent = append(s.sent, string(m.(*pluginpb.Frame).GetFrame()))
	return s.sending
}

func (s *recordingStream) CloseSend() error {
	s.sent = append(s.sent, "closed")
	return nil
}

func (s *recordingStream) RecvMsg(any) error { return s.received }

var errMisrouted = status.Error(codes.FailedPrecondition, "no open driver 7")

func TestMisroutedStreamIsRepeatedOnlyUntilItsFirstResponse(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]grpc.ClientStream{
		"opened at once": &recordingStream{sending: io.EOF, received: errMisrouted}, "opened by the receiver": nil,
	} {
		right := new(recordingStream)
		next := []*recordingStream{{received: errMisrouted}, right}
		s := &repeatingStream{router: new(router), ClientStream: first, reopen: func() (grpc.ClientStream, error) {
			defer func() { next = next[1:] }()
			return next[0], nil
		}}
		m := &pluginpb.Frame{Frame: []byte("a")}
		must(t, s.SendMsg(m))
		m.Frame[0] = 'b'
		must(t, errors.Join(s.SendMsg(m), s.CloseSend(), s.RecvMsg(nil)))
		want(t, name, []any{right.sent, s.router.balanced.Load()}, "[[a b closed] true]")
		right.sending, right.received = io.EOF, errMisrouted
		want(t, "afterwards", []any{s.SendMsg(m), s.RecvMsg(nil), len(s.sent)}, []any{io.EOF, errMisrouted, 0})
	}
	refuse := func() (grpc.ClientStream, error) { return nil, errGone }
	for _, first := range []grpc.ClientStream{nil, &recordingStream{received: errMisrouted}} {
		s := &repeatingStream{router: new(router), ClientStream: first, reopen: refuse}
		want(t, "no new stream", s.RecvMsg(nil), errGone)
	}
	for _, other := range []error{
		status.Error(codes.FailedPrecondition, "not ready"), status.Error(codes.Unknown, "no open driver"),
	} {
		s := &repeatingStream{reopen: refuse, ClientStream: &recordingStream{sending: other, received: other}}
		want(t, "another error", []error{s.SendMsg(new(pluginpb.Frame)), s.RecvMsg(nil)}, []error{other, other})
	}
}

func TestHedgingIsBoundedAndKeepsOnlyTheWinnersContext(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		winner   int
		wait     time.Duration
		err      error
		attempts int
	}{
		"at once": {0, 0, nil, 1}, "fails": {0, 0, errGone, 1}, "third": {2, 0, nil, 3},
		"slow": {0, time.Hour, nil, 1 + maxHedges},
	} {
		subtest(t, name, func(t *testing.T) {
			var started, ended atomic.Int64
			winner, overtook, err := hedge(t.Context(), func(ctx context.Context) (context.Context, error) {
				defer ended.Add(1)
				if int(started.Add(1))-1 != test.winner {
					<-ctx.Done()
					time.Sleep(time.Millisecond)
					return nil, ctx.Err()
				}
				time.Sleep(test.wait)
				return ctx, test.err
			})
			want(t, "result", []any{err, overtook, winner.Err() != nil},
				[]any{test.err, test.winner > 0, test.err != nil})
			want(t, "attempts", []int64{started.Load(), ended.Load()}, []int{test.attempts, test.attempts})
		})
	}
}
