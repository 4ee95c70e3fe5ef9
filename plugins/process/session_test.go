package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// started makes a fleet with one instance look like a program. Its processes are numbered from 1, and the fleet notes
// when they are killed or stopped.
type started struct {
	*fleet
	lastPID atomic.Int64
	version atomic.Int64 // of the file
}

const firstPID = 1 << 30 // which no real process has

func newStarted(t *testing.T) *started {
	p := &started{fleet: newFleet(t, usual)}
	p.plugin = (&source{endpoint: p, timing: defaultTiming, log: p.host.Log()}).load(fullManifest(), artefact.Sum{})
	return p
}

func (p *started) connect(ctx context.Context) (*connection, error) {
	c, err := p.fleet.connect(ctx)
	number := p.lastPID.Add(1)
	ended, disconnect := make(chan struct{}), c.close
	exit := sync.OnceFunc(func() {
		disconnect()
		close(ended)
	})
	c.router = nil
	c.pid, c.sum = firstPID+int(number), artefact.Sum{1, byte(p.version.Load())}
	c.ended, c.reason = ended, func() error { return errors.New("exit status 1") }
	c.kill = func() {
		p.note("process %d killed", number)
		exit()
	}
	c.close = func() {
		p.note("process %d stopped", number)
		exit()
	}
	return c, err
}

func (*started) open(ctx context.Context, c *connection, o *opening) (*session, error) {
	return openSession(ctx, c, o)
}

func (f *fleet) refuse(text string) {
	f.edit(func() { f.refusal = &pluginpb.Opened{Failure: &pluginpb.Failure{Text: text}} })
}

func TestEveryProcessIsStoppedWhenItIsReplacedOrRefuses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newStarted(t)
		a := p.auth()
		want(t, "PID", p.plugin.Status().PID, firstPID+1)
		must(t, p.plugin.Restart(t.Context()))
		want(t, "after a restart", p.seen("process"), "[1 stopped]")
		p.freeze(true)
		time.AfterFunc(time.Second, func() { p.freeze(false) })
		must(t, p.plugin.Restart(t.Context()))
		want(t, "after a restart without a clean end", p.seen("process"), "[2 stopped]")
		p.crash(false)
		elapse(time.Second)
		want(t, "after a crash", p.seen("process"), "[3 stopped]")
		want(t, "the log has the stream's error if the process lives", p.logged("the instance is gone"), 1)
		a.(*authenticator).running().kill()
		elapse(time.Second)
		want(t, "after an exit", []any{p.seen("process"), p.logged("exit status 1")}, "[[4 killed 4 stopped] 1]")
		second := p.auth()
		want(t, "status of two", []any{p.plugin.Status().PID, p.status()}, []any{0, []any{artefact.Running, 2, 2}})
		must(t, second.Close(t.Context()))
		want(t, "after Close", p.seen("process"), "[6 stopped]")
		elapse(time.Minute)
		want(t, "keepalives", p.seen("keepalive"), "[]")
		p.refuse("no licence")
		wantError(t, p.plugin.Restart(t.Context()), "no licence")
		want(t, "after two refusals", p.seen("process"), "[7 stopped 5 stopped]")
		want(t, "status", []any{p.plugin.Status().PID, p.status()}, []any{0, []any{artefact.Restarting, 0, 2}})
		must(t, a.Close(t.Context()))
		wantError(t, a.(*authenticator).restart(t.Context(), nil), errClosed.Error())
	})
}

func TestRestartWarnsOfAReplacedFileUnlessItWasRequested(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newStarted(t)
		p.auth()
		warnings := func() int {
			elapse(time.Second)
			return p.logged("The plugin's file was replaced")
		}
		p.crash(false)
		want(t, "with the same file", warnings(), 0)
		p.version.Add(1)
		p.crash(false)
		want(t, "with another file", warnings(), 1)
		p.crash(true)
		elapse(3 * time.Minute)
		p.version.Add(1)
		p.crash(false)
		must(t, p.plugin.Restart(t.Context()))
		want(t, "on request", []any{warnings(), p.plugin.Status().Sum}, []any{1, artefact.Sum{1, 2}})
	})
}

func TestStuckProcessIsKilledAndALocalResetIsNotRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newStarted(t)
		transformer := p.transformer(p.host)
		want(t, "messages are private at first", transformer.opening.privacy.hasMessages(), false)
		want(t, "results", transformer.try("hangs1"), "dropped")
		want(t, "processes", p.seen("process"), "[1 killed 1 stopped]")
		want(t, "messages are private", transformer.opening.privacy.hasMessages(), true)
		p.seen("message")
		transformer.try("reset")
		want(t, "sent", p.seen("message"), "[reset]")
		p.end("Open", errTestReset)
		elapse(time.Minute)
		want(t, "warnings of a proxy", p.logged("A proxy has ended"), 0)
	})
}

func TestBackOffDoublesUpToItsLimitWithJitter(t *testing.T) {
	t.Parallel()
	for failures, longest := range map[int]time.Duration{1: 4, 2: 8, 3: 16, 9: 20} {
		p := timing{first: 4, longest: 20}
		seen := make(map[time.Duration]bool)
		for range 1000 {
			seen[p.wait(failures)] = true
		}
		want(t, fmt.Sprint("waits ", seen), []any{len(seen), seen[longest/2], seen[longest]},
			[]any{int(longest/2 + 1), true, true})
	}
}

func TestExternalPluginIsNeverGivenUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		source := f.plugin.Auth.(*authDriver).source
		source.timing = NewAddresses().timing
		a := f.auth()
		f.crash(true)
		elapse(2 * time.Minute)
		want(t, "state", f.status()[0], artefact.Restarting)
		want(t, "at least an attempt in five seconds", f.logged("Plugin is down") >= 24, true)
		source.endpoint = &server{address: "address", target: "unix:/nowhere", credentials: insecure.NewCredentials()}
		_, err := f.tryAuth(t.Context(), "{}")
		want(t, "a reload does not dial", []any{err, outage.Is(err)}, "[address: the instance is gone true]")
		f.crash(false)
		want(t, "answered by", login(a, 6*time.Second), "a")
	})
}

// playOpen makes the plugin answer Open with a function, which gets the stream after the request.
func (f *fleet) playOpen(play func(grpc.ServerStream, *pluginpb.OpenRequest) error) {
	f.edit(func() { f.instances[0].drivers["0"] = true })
	f.replace(pluginpb.Plugin_Open_FullMethodName, func(call grpc.ServerStream) error {
		first := new(pluginpb.FromBroker)
		if call.RecvMsg(first) != nil {
			return nil
		}
		return play(call, first.GetOpen())
	})
}

// openAndClose confirms Open, waits for Close, notes its timeout, and sends a last message unless that is nil.
func (f *fleet) openAndClose(opened *pluginpb.Opened, closed *pluginpb.Closed) {
	f.playOpen(func(call grpc.ServerStream, _ *pluginpb.OpenRequest) error {
		_ = call.SendMsg(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Opened{Opened: opened}})
		m := new(pluginpb.FromBroker)
		if err := call.RecvMsg(m); err != nil {
			return err
		}
		f.note("close within %v", m.GetClose().GetTimeout().AsDuration())
		if closed == nil {
			return nil
		}
		return call.SendMsg(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Closed{Closed: closed}})
	})
}

func TestOpenThatIsNotAnsweredFailsWithItsCause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newStarted(t)
		p.playOpen(func(grpc.ServerStream, *pluginpb.OpenRequest) error { return errGone })
		_, err := p.tryAuth(t.Context(), "{}")
		want(t, fmt.Sprint(err), []bool{errors.Is(err, errNoOpenResponse), outage.Is(err)}, "[true false]")
		p.freeze(true)
		_, err = p.tryAuth(t.Context(), "{}")
		wantError(t, err, "not ready within 30s")
		_, err = ask(t.Context(), p, defaultTiming)
		want(t, "Describe", []any{err, outage.Is(err)}, "[no response within 30s true]")
		want(t, "processes", p.seen("process"), "[1 stopped 2 stopped 3 stopped]")
		latin1 := p.settings(`{"password": "a"}`)
		latin1.Written().Fields[0].Value.Text = "caf\xe9"
		_, err = p.plugin.Transform.Open(t.Context(), latin1, p.host)
		wantError(t, err, "not valid UTF-8")
	})
}

func TestCloseOfAStoreReportsWhatThePluginHasSaid(t *testing.T) {
	t.Parallel()
	opened := &pluginpb.Opened{Opening: frame.AppendReply(nil, frame.Open, new(frame.Reply))}
	state := func(failure error) []byte { return frame.AppendReply(nil, frame.Close, &frame.Reply{Failure: failure}) }
	for text, closed := range map[string]*pluginpb.Closed{
		"":                   {State: state(nil)},
		"disk error":         {State: state(errors.New("disk error"))},
		"no licence":         {Failure: &pluginpb.Failure{Text: "no licence"}},
		"truncated":          {State: []byte("x")},
		errNotClosed.Error(): nil,
	} {
		subtest(t, text, func(t *testing.T) {
			p := newStarted(t)
			p.openAndClose(opened, closed)
			_, err := p.store(t.Context()).Close(t.Context())
			wantError(t, err, text)
			want(t, "timeout", p.seen("close within"), "[1m0s]")
		})
	}
}

func TestStoreThatAnswersWithGarbageOrNotAtAllFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx, p := t.Context(), newStarted(t)
		s := p.store(ctx)
		calls := func() []error {
			_, logs := s.Logs(ctx, storage.LogID{}, 1)
			_, reload := s.ReloadCredentials(ctx, p.settings("{}"))
			return []error{logs, reload, s.reopen(ctx), s.Sync(ctx)}
		}
		for text, handler := range map[string]func(grpc.ServerStream) error{
			"truncated": func(call grpc.ServerStream) error {
				return call.SendMsg(&pluginpb.Frame{Frame: []byte("x")})
			},
			"not today": func(grpc.ServerStream) error { return status.Error(codes.Internal, "not today") },
		} {
			p.replace(pluginpb.Store_Ask_FullMethodName, handler)
			for i, err := range calls() {
				wantError(t, err, text)
				want(t, "stopped, and in gRPC's words", []bool{errors.Is(err, storage.ErrStopped), hasText(err, "rpc")},
					[]bool{i == 3, false})
			}
		}
		p.replace(pluginpb.Store_Ask_FullMethodName, nil)
		earlier := s.writer
		must(t, s.reopen(ctx))
		want(t, "the earlier writer", earlier.why(), storage.ErrClosed)
		_, _ = s.Close(ctx)
		want(t, "a batch after Close is refused", s.submit(0) != nil, true)
		p.seen("process")

		p.openAndClose(&pluginpb.Opened{Opening: []byte("x")}, new(pluginpb.Closed))
		_, _, err := p.plugin.Storage.Open(ctx, p.settings("{}"), p.host)
		wantError(t, err, "truncated")
		want(t, "left over", []any{p.seen("process"), p.status()[1]}, "[[2 stopped] 0]")
	})
}

func TestSuccessfulCallsResetTheCountOfCrashes(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(*fleet) func(){
		"batch": func(f *fleet) func() {
			s := f.store(context.Background())
			return func() {
				_ = s.reopen(context.Background())
				_ = s.apply(0)
			}
		},
		"message": func(f *fleet) func() {
			transformer := f.transformer(f.host)
			return func() { transformer.try("ok") }
		},
	} {
		subtest(t, name, func(t *testing.T) {
			p := newStarted(t)
			call := use(p.fleet)
			for restarts := 1; restarts < 5; restarts++ {
				call()
				p.crash(false)
				elapse(exitGrace + defaultTiming.first)
				want(t, "status", p.status(), []any{artefact.Running, 1, restarts})
			}
		})
	}
}

func TestOnlyErrorsOfEncodingMakeAVerdictInvalid(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newStarted(t)
		a := p.auth().(*authenticator)
		for failure, invalid := range map[error]bool{
			status.Error(codes.Internal, "grpc: failed to unmarshal the message"): true,
			status.Error(codes.Unknown, "grpc: failed to unmarshal the message"):  false,
			status.Error(codes.Internal, "out of cheese"):                         false,
		} {
			fail := func(grpc.ServerStream) error { return failure }
			p.replace(pluginpb.Authenticator_Authenticate_FullMethodName, fail)
			p.replace(pluginpb.Authorizer_Authorize_FullMethodName, fail)
			_, login := a.Authenticate(t.Context(), new(auth.Attempt))
			_, question := a.Authorize(t.Context(), new(auth.Request))
			want(t, failure.Error(), []bool{outage.IsInvalidVerdict(login), outage.IsInvalidVerdict(question)},
				[]bool{invalid, invalid})
		}
		p.host.SetNow(time.Unix(77, 0))
		p.replace(pluginpb.Authenticator_Authenticate_FullMethodName, func(call grpc.ServerStream) error {
			return unary(call, func(m *pluginpb.Attempt) any {
				detail := fmt.Sprint(m.GetNow().GetSeconds())
				return proto.EncodeVerdict(&auth.Verdict{Outcome: auth.Reject, Detail: detail}, nil)
			})
		})
		want(t, "time of a login", login(a, time.Second), 77)
		p.freeze(true)
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(errors.New("the client has left")) })
		wait := took(func() { wantError(t, a.Tick(ctx), "the client has left") })
		want(t, "wait of a cancelled call", wait, "1s")
		p.freeze(false)
	})
}

func TestErrorOfATransformsPluginIsKeptFromTheLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		transformer := f.transformer(f.host)
		transformer.try("fails")
		want(t, "summary", redact.Summarized(transformer.err), "the call has failed")
		transformer.try("ok dies")
		wantError(t, redact.Summarized(transformer.err), crashed)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		f.replace(pluginpb.Transformer_Transform_FullMethodName, func(grpc.ServerStream) error {
			return status.Error(codes.Canceled, "gives up")
		})
		err := transformer.Transform(ctx, batchOf("ok"), new(transform.Answer))
		want(t, "summary of a timeout", redact.Summarized(err), context.DeadlineExceeded)
	})
}

func TestRepeatOfABatchEndsWithItsContextOrWithThePlugin(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		patience time.Duration
		before   func(*fleet, *remoteTransformer)
		err      string
	}{
		"during a message": {2500 * time.Millisecond, func(*fleet, *remoteTransformer) {}, "too slow"},
		"behind another": {time.Minute, func(_ *fleet, r *remoteTransformer) { r.repeating <- struct{}{} },
			"too slow"},
		"plugin is down": {time.Minute, func(f *fleet, _ *remoteTransformer) { f.refuse("no licence") },
			transform.ErrUnavailable.Error()},
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, usual)
			transformer := f.transformer(f.host)
			test.before(f, transformer)
			ctx, cancel := context.WithTimeoutCause(t.Context(), test.patience, errors.New("too slow"))
			defer cancel()
			var answer transform.Answer
			wantError(t, transformer.TransformWithin(ctx, time.Second, batchOf("hangs ok"), &answer), test.err)
			want(t, "results", results(&answer), "")
		})
	}
}

func TestDriverMayUseTheHostWhileItOpens(t *testing.T) {
	bubble(t, func(t *testing.T) {
		hash, err := bcrypt.GenerateFromPassword([]byte("right"), bcrypt.MinCost)
		must(t, err)
		p, h := newStarted(t), newGenerousHost()
		server, _ := h.Server()
		var answers []string
		p.playOpen(func(call grpc.ServerStream, _ *pluginpb.OpenRequest) error {
			request := func(r *pluginpb.Request) *pluginpb.Answer {
				r.Id = uint64(len(answers) + 1)
				m := new(pluginpb.FromBroker)
				_ = call.SendMsg(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Request{Request: r}})
				_ = call.RecvMsg(m)
				a := m.GetAnswer()
				refused := errors.Is(proto.DecodeFailure(a.GetFailure()), host.ErrNotGranted)
				answers = append(answers, fmt.Sprint(a.GetId(), a.GetFound(), refused))
				return a
			}
			for _, password := range []string{"right", "wrong"} {
				request(&pluginpb.Request{Request: &pluginpb.Request_VerifyPassword{
					VerifyPassword: &pluginpb.VerifyPassword{Hash: hash, Password: []byte(password)}}})
			}
			request(&pluginpb.Request{Request: &pluginpb.Request_Lookup{Lookup: &pluginpb.Lookup{Call: 9}}})
			request(&pluginpb.Request{Request: &pluginpb.Request_Increment{Increment: new(pluginpb.Increment)}})
			request(new(pluginpb.Request))
			sealed := request(&pluginpb.Request{Request: &pluginpb.Request_Seal{
				Seal: &pluginpb.Seal{Data: []byte("data"), Recipient: server.XKey}}})
			opened := request(&pluginpb.Request{Request: &pluginpb.Request_Unseal{
				Unseal: &pluginpb.Unseal{Data: sealed.GetData(), Sender: server.XKey}}})
			return status.Error(codes.Internal, "has unsealed "+string(opened.GetData()))
		})
		_, err = p.plugin.Auth.Open(t.Context(), p.settings("{}"), h)
		wantError(t, err, "has unsealed data")
		want(t, "for an authenticator", answers[:5],
			"[1 true false 2 false false 3 false true 4 false false 5 false true]")
		answers = nil
		_, _, err = p.plugin.Storage.Open(t.Context(), p.settings("{}"), h)
		wantError(t, err, "has unsealed data")
		want(t, "for a store", answers[:5], "[1 false true 2 false true 3 false true 4 false true 5 false true]")
	})
}

func TestRequestsOfADriverAreBoundedAndFreeTheirPlaces(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, stream := newGenerousHost(), &contextStream{ctx: t.Context()}
		release := make(chan struct{})
		var asked atomic.Int64
		h.AnswerWith(func(context.Context, host.Server, host.Request) ([]byte, error) {
			asked.Add(1)
			<-release
			return nil, nil
		})
		s := &session{host: h, stream: stream, requests: make(chan struct{}, 2)}
		s.serve(nil)
		go func() {
			for range 3 {
				s.serve(&pluginpb.Request{Request: &pluginpb.Request_Ask{Ask: new(pluginpb.Ask)}})
			}
		}()
		elapse(0)
		want(t, "running", asked.Load(), 2)
		close(release)
		elapse(0)
		want(t, "answers", stream.sent.Load(), 3)
	})
}

// contextStream is a countingStream with a context.
type contextStream struct {
	countingStream
	ctx context.Context
}

func (s *contextStream) Context() context.Context { return s.ctx }

func TestConcurrentCallsKeepTheirOwnRightToUseTheHost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newGenerousHost()
		of := func(caller string) context.Context { return context.WithValue(t.Context(), callerKey{}, caller) }
		logins := newAuthHost(h)
		first, second := logins.begin(of("first")), logins.begin(of("second"))
		logins.end(second)
		answer, err := logins.lookup(&pluginpb.Lookup{Call: first})
		want(t, "look-up", []any{string(answer.GetData()), err}, "[/ for first <nil>]")

		batches := newTransformHost(h)
		ended, cancel := context.WithCancel(of("first"))
		cancel()
		batches.begin(ended, "A")
		batches.begin(of("second"), "A")
		batches.end("A")
		body, err := batches.Ask(t.Context(), host.Request{Account: "A"})
		want(t, "request", []any{string(body), err}, "[ of first <nil>]")
		h.AnswerWith(func(ctx context.Context, _ host.Server, _ host.Request) ([]byte, error) {
			<-ctx.Done()
			return nil, errors.New("no reply")
		})
		for patience, text := range map[time.Duration]string{time.Second: "deadline exceeded", time.Hour: "no reply"} {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			wait := took(func() { _, err = batches.Ask(ctx, host.Request{Account: "A"}) })
			cancel()
			wantError(t, err, text)
			want(t, "wait", wait, min(patience, maxAskTime))
		}
		batches.end("A")
		_, err = batches.Ask(t.Context(), host.Request{Account: "A"})
		want(t, "after the last batch", errors.Is(err, host.ErrNotGranted), true)
	})
}

func TestReloadWaitsOnlyBrieflyForASecondProcessWhileTheFirstIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newStarted(t)
		p.auth()
		p.freeze(true)
		p.crash(false)
		elapse(time.Second)
		var err error
		wait := took(func() { _, err = p.tryAuth(t.Context(), "{}") })
		want(t, "wait, error and outage", []any{wait, hasText(err, "the instance is gone"), outage.Is(err)},
			[]any{secondStartTimeout, true, true})
	})
}

func TestResetIsNotBlamedOnAProxyIfThePluginWasDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		f.auth()
		f.edit(func() { f.instances[0].down = true })
		f.end("Open", errTestReset)
		elapse(time.Second)
		f.crash(false)
		elapse(time.Minute)
		want(t, "status and warnings", []any{f.status()[0], f.logged("A proxy has ended")}, []any{artefact.Running, 0})
	})
}

func TestPluginBehindALoadBalancerGetsKeepalivesAfterAResetOfItsSession(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, old, old)
		a := f.auth()
		login(a, time.Second)
		login(a, time.Second)
		f.end("Open", errTestReset)
		elapse(time.Second + keepaliveInterval)
		want(t, "keepalives and warnings", []int{len(f.seen("keepalive")), f.logged("A proxy has ended")}, "[1 0]")
	})
}

func TestSkippingOfCountedIDsEndsAfterItsTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		c, err := f.connect(t.Context())
		must(t, err)
		defer c.close()
		f.playOpen(func(grpc.ServerStream, *pluginpb.OpenRequest) error {
			time.Sleep(skipTime)
			return errGone
		})
		want(t, "wait", took(func() { skipCountedIDs(t.Context(), c) }), skipTime)
		want(t, "a plugin without an answer counts as built with the kit", isFromSDK(t.Context(), c), false)
	})
}

func TestAddressThatDoesNotAnswerFailsAfterTheStartTimeout(t *testing.T) {
	t.Parallel()
	r := NewAddresses()
	a := &artefact.Artefact{Location: "localhost", Settings: settingsOf(t, r.Options(), `{"start_timeout": "1ms"}`)}
	_, err := r.Load(t.Context(), a)
	wantError(t, err, "missing port")
	socket := filepath.Join(shortdir.New(t), "s")
	mute, err := net.Listen("unix", socket)
	must(t, err)
	defer mute.Close()
	a.Location = "unix:" + socket
	_, err = r.Load(t.Context(), a)
	wantError(t, err, "no response within 1ms|deadline exceeded")
}

// lateTimer is a context whose deadline has passed before its timer fires.
type lateTimer struct{ context.Context }

func (lateTimer) Deadline() (time.Time, bool) { return time.Now(), true }

func TestCallHasItsCauseIfThePluginNoticesTheDeadlineFirst(t *testing.T) {
	for _, code := range []codes.Code{codes.DeadlineExceeded, codes.Canceled} {
		subtest(t, code.String(), func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Millisecond, errors.New("too slow"))
			defer cancel()
			wantError(t, callError(lateTimer{ctx}, status.Error(code, "context deadline exceeded")), "too slow")
		})
	}
}
