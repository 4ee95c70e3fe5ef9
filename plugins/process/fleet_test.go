package process

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

func bubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

func subtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// want compares two values by their text.
func want(t testing.TB, what string, got, wanted any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		t.Fatalf("%s: got %+v, want %+v", what, got, wanted)
	}
}

// wantError checks that an error has a text in it, or one of several that | separates. The empty text stands for
// no error.
func wantError(t testing.TB, err error, text string) {
	t.Helper()
	matches := func(part string) bool { return strings.Contains(err.Error(), part) }
	if (err == nil) != (text == "") || err != nil && !slices.ContainsFunc(strings.Split(text, "|"), matches) {
		t.Fatalf("the error is %v, want %q", err, text)
	}
}

// elapse lets virtual time pass, and waits for the work that was due.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// took returns how long a function takes on virtual time.
func took(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// fleet is the instances of an external plugin, behind a load balancer that gives each call to the next one. It speaks
// gRPC over an in-memory connection, in a synctest bubble.
type fleet struct {
	*server
	t        *testing.T
	listener *bufconn.Listener
	host     *conformance.Host // has the log
	plugin   *artefact.Plugin

	mu        sync.Mutex // guards the fields below, and those of the instances
	instances []*instance
	turn      int
	lastID    int
	events    []string
	streams   map[*stream]bool // that are open
	refusal   *pluginpb.Opened // if set, the response to Open
	batches   bool             // a transform accepts several batches in a request
	features  frame.StoreFeatures
	state     storage.State
	crowded   bool
	failures  map[frame.Call]error
	held      chan struct{}                            // if set, batches are applied only once it is closed
	handlers  map[string]func(grpc.ServerStream) error // by method, in place of the usual ones
}

// instance is one process of a fleet.
type instance struct {
	name     string
	manifest artefact.Manifest
	drivers  map[string]bool
	old      bool // it is from before release 0.10, and sends no headers
	kitless  bool // it was not built with sdk/plugin
	buffered bool // a proxy holds its headers back until the first response
	frozen   bool
	down     bool
}

type stream struct {
	instance *instance
	method   string
	end      chan error
}

var settingsTable = option.NewTable(option.Text("password").Secret())

func fullManifest() artefact.Manifest {
	return artefact.Manifest{
		Auth:      &auth.Description{Name: "fleet", Options: settingsTable},
		Transform: &transform.Description{Name: "fleet", Hooks: transform.OnPublish, Options: settingsTable},
		Storage:   &storage.Description{Name: "fleet", Capabilities: storage.Persistent, Options: settingsTable},
	}
}

// newFleet starts instances that are named a, b and so on, and loads the plugin. Each function adapts one instance.
func newFleet(t *testing.T, instances ...func(*instance)) *fleet {
	f := &fleet{
		server: &server{address: "fleet"}, t: t, listener: bufconn.Listen(64 << 10), host: new(conformance.Host),
		streams: make(map[*stream]bool), failures: make(map[frame.Call]error),
		handlers: make(map[string]func(grpc.ServerStream) error),
	}
	for i, adapt := range instances {
		in := &instance{name: string(rune('a' + i)), manifest: fullManifest(), drivers: make(map[string]bool)}
		adapt(in)
		f.instances = append(f.instances, in)
	}
	g := grpc.NewServer(grpc.UnknownServiceHandler(f.handle))
	go func() { _ = g.Serve(f.listener) }()
	t.Cleanup(func() {
		defer g.Stop()
		elapse(5 * time.Second)
		f.edit(func() { want(t, "streams that are left", len(f.streams), 0) })
	})
	f.plugin = (&source{endpoint: f, timing: defaultTiming, log: f.host.Log()}).load(f.instances[0].manifest,
		artefact.Sum{})
	return f
}

func usual(*instance) {}

// connect is server.connect with the in-memory connection.
func (f *fleet) connect(context.Context) (*connection, error) {
	r := new(router)
	conn, err := grpc.NewClient("passthrough:///fleet", append(dialOptions(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(r.call), grpc.WithStreamInterceptor(r.stream),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return f.listener.DialContext(ctx)
		}))...)
	return &connection{conn: conn, router: r, close: func() { _ = conn.Close() }}, err
}

func (f *fleet) edit(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fleet) note(format string, args ...any) {
	f.edit(func() { f.events = append(f.events, fmt.Sprintf(format, args...)) })
}

// seen returns and forgets the events that begin with a text.
func (f *fleet) seen(prefix string) (events []string) {
	synctest.Wait()
	f.edit(func() {
		f.events = slices.DeleteFunc(f.events, func(event string) bool {
			rest, found := strings.CutPrefix(event, prefix)
			if found {
				events = append(events, strings.TrimSpace(rest))
			}
			return found
		})
	})
	return events
}

func (f *fleet) logged(text string) int { return strings.Count(f.host.Logged(), text) }

var errGone = status.Error(codes.Unavailable, "the instance is gone")

// crashed matches the error of a call during a crash, which depends on whether the call or the session ends first.
const crashed = "the instance is gone|process exited"

// end ends the open streams whose method has a text in its name.
func (f *fleet) end(method string, err error) {
	f.edit(func() {
		for s := range f.streams {
			if strings.Contains(s.method, method) {
				delete(f.streams, s)
				s.end <- err
			}
		}
	})
}

// crash ends all calls. With down, no instance comes back until the next crash.
func (f *fleet) crash(down bool) {
	f.edit(func() {
		for _, in := range f.instances {
			in.down = down
		}
	})
	f.end("", errGone)
}

func (f *fleet) freeze(frozen bool) {
	f.edit(func() {
		for _, in := range f.instances {
			in.frozen = frozen
		}
	})
}

func (f *fleet) handle(_ any, call grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(call)
	md, _ := metadata.FromIncomingContext(call.Context())
	s := &stream{method: method, end: make(chan error, 2)}
	var in instance
	var misrouted bool
	f.edit(func() {
		s.instance = f.instances[f.turn%len(f.instances)]
		f.turn++
		f.streams[s] = true
		in = *s.instance
		misrouted = slices.ContainsFunc(md.Get(proto.InstanceHeader), func(id string) bool { return !in.drivers[id] })
	})
	defer f.edit(func() { delete(f.streams, s) })
	if in.buffered {
		defer time.Sleep(time.Millisecond) // the proxy's latency: the caller sees its deadline before the header
	}
	text, _ := json.Marshal(in.manifest)
	switch {
	case in.down:
		return errGone
	case in.frozen:
	case misrouted:
		return status.Error(codes.FailedPrecondition, "no open driver")
	default:
		if !in.old {
			_ = call.SetHeader(metadata.Pairs(
				proto.ManifestHeader, fmt.Sprintf("%x", sha256.Sum256(text)), proto.AcknowledgeHeader, in.name))
		}
		if !in.old && !in.buffered && len(md.Get(proto.AcknowledgeHeader)) > 0 {
			_ = call.SendHeader(nil)
		}
		go func() { s.end <- f.serve(s, call, string(text)) }()
	}
	select {
	case err := <-s.end:
		return err
	case <-call.Context().Done():
		return status.FromContextError(call.Context().Err()).Err()
	}
}

// unary serves a call with one request and one response.
func unary[Request any](call grpc.ServerStream, respond func(*Request) any) error {
	request := new(Request)
	if err := call.RecvMsg(request); err != nil {
		return err
	}
	return call.SendMsg(respond(request))
}

// replace sets the handler of a method. nil restores the usual one.
func (f *fleet) replace(method string, handler func(grpc.ServerStream) error) {
	f.edit(func() { f.handlers[method] = handler })
}

func (f *fleet) serve(s *stream, call grpc.ServerStream, manifest string) error {
	var handler func(grpc.ServerStream) error
	f.edit(func() { handler = f.handlers[s.method] })
	if handler != nil {
		return handler(call)
	}
	switch s.method {
	case pluginpb.Plugin_Describe_FullMethodName:
		return unary(call, func(*pluginpb.DescribeRequest) any {
			return &pluginpb.DescribeResponse{Manifest: manifest}
		})
	case grpc_health_v1.Health_Check_FullMethodName:
		f.note("health")
		return unary(call, func(*grpc_health_v1.HealthCheckRequest) any {
			return new(grpc_health_v1.HealthCheckResponse)
		})
	case pluginpb.Plugin_Open_FullMethodName:
		return f.serveOpen(s.instance, call)
	case pluginpb.Authenticator_Authenticate_FullMethodName:
		return unary(call, func(a *pluginpb.Attempt) any {
			f.note("login %s", s.instance.name)
			if len(f.takeEvent("crash at the next login")) > 0 {
				f.crash(false)
				<-call.Context().Done()
			}
			return proto.EncodeVerdict(&auth.Verdict{Outcome: auth.Reject, Detail: s.instance.name}, nil)
		})
	case pluginpb.Store_Ask_FullMethodName:
		return unary(call, func(m *pluginpb.Frame) any { return f.answerStore(m) })
	case pluginpb.Store_Submit_FullMethodName:
		return f.serveSubmit(call)
	case pluginpb.Transformer_Transform_FullMethodName:
		return f.serveLane(call)
	}
	return status.Error(codes.Unimplemented, s.method)
}

// takeEvent removes an event that a test has noted for the plugin's side.
func (f *fleet) takeEvent(event string) (taken []string) {
	f.edit(func() {
		if i := slices.Index(f.events, event); i >= 0 {
			f.events, taken = slices.Delete(f.events, i, i+1), []string{event}
		}
	})
	return taken
}

func (f *fleet) serveOpen(in *instance, call grpc.ServerStream) error {
	first := new(pluginpb.FromBroker)
	if call.RecvMsg(first) != nil {
		return nil
	}
	var id string
	opened := new(pluginpb.Opened)
	contract := first.GetOpen().GetContract()
	f.edit(func() {
		f.lastID++
		id = strconv.Itoa(f.lastID)
		switch {
		case contract == "" && in.kitless:
			opened.Failure = &pluginpb.Failure{Text: "which contract?"}
		case contract == "":
			opened.Failure = &pluginpb.Failure{Text: notServed}
		case f.refusal != nil:
			opened = f.refusal
		case contract == proto.Storage:
			opening := storage.Opening{Epoch: uint64(f.lastID), Previous: f.state}
			opened.Opening = frame.AppendReply(nil, frame.Open, &frame.Reply{Opening: opening, Features: f.features})
			fallthrough
		default:
			if contract == proto.Transform {
				opened.Opening = fmt.Appendf(nil, `{"batches": %t, "renames": ["a.>"]}`, f.batches)
			}
			opened.Instance = uint64(f.lastID)
			in.drivers[id] = true
		}
	})
	defer f.edit(func() { delete(in.drivers, id) })
	if contract == "" {
		f.note("nothing")
	} else {
		f.note("open %s%s", in.name,
			strings.Trim(strings.Join(strings.Fields(first.GetOpen().GetSettings()), ""), "{}"))
	}
	if contract == proto.Storage {
		var q frame.Question
		_ = frame.ReadQuestion([]byte(metadata.ValueFromIncomingContext(call.Context(), frame.StoreContextHeader)[0]),
			&q)
		f.note("context %t/%t/%d/%s", q.Context.Existing, q.Context.ReadOnly, q.Context.Limit, q.Context.Claim.Key)
	}
	if err := call.SendMsg(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Opened{Opened: opened}}); err != nil {
		return err
	}
	for opened.GetFailure() == nil {
		m := new(pluginpb.FromBroker)
		if err := call.RecvMsg(m); err != nil {
			return err
		}
		var frozen bool
		closed := new(pluginpb.Closed)
		f.edit(func() {
			frozen = in.frozen
			closed.State = frame.AppendReply(nil, frame.Close, &frame.Reply{State: f.state})
		})
		switch {
		case frozen:
		case m.GetClose() == nil:
			f.note("keepalive")
		default:
			f.note("close %s", in.name)
			return call.SendMsg(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Closed{Closed: closed}})
		}
	}
	return nil
}

func (f *fleet) answerStore(m *pluginpb.Frame) *pluginpb.Frame {
	var q frame.Question
	var reply frame.Reply
	reply.Failure = frame.ReadQuestion(m.GetFrame(), &q)
	switch q.Call {
	case frame.Gauge:
		f.note("gauge %d", q.Context.Backlog)
	case frame.PrepareCredentials:
		f.note("credentials prepared")
	case frame.CommitCredentials:
		f.note("credentials committed")
	case frame.AnnounceShutdown:
		f.note("shutdown")
	}
	f.edit(func() {
		f.lastID++
		reply.Crowded, reply.Failure, reply.Opening.Epoch = f.crowded, f.failures[q.Call], uint64(f.lastID)
	})
	return &pluginpb.Frame{Frame: frame.AppendReply(nil, q.Call, &reply)}
}

func (f *fleet) serveSubmit(call grpc.ServerStream) error {
	for {
		var q frame.Question
		m := new(pluginpb.Frame)
		if call.RecvMsg(m) != nil || frame.ReadQuestion(m.GetFrame(), &q) != nil {
			return nil
		}
		f.note("batches %d", len(q.Batches))
		var held chan struct{}
		var reply frame.Reply
		f.edit(func() { held, reply.Failure = f.held, f.failures[frame.Apply] })
		if held != nil {
			select {
			case <-held:
			case <-call.Context().Done():
			}
		}
		if len(q.Batches) == 0 {
			continue
		}
		if reply.Failure == nil {
			reply.Applied = int(q.Batches[len(q.Batches)-1].Number)
		}
		if err := call.SendMsg(&pluginpb.Frame{Frame: frame.AppendReply(nil, frame.Apply, &reply)}); err != nil {
			return err
		}
	}
}

// serveLane drops each message, unless its payload says something else. A payload that ends in "1" does so only once.
func (f *fleet) serveLane(call grpc.ServerStream) error {
	f.note("lane")
	for {
		m := new(pluginpb.Frame)
		if call.RecvMsg(m) != nil {
			return nil
		}
		var response []byte
		for rest := m.GetFrame(); len(rest) > 0; {
			var batch []byte
			var answer transform.Answer
			batch, rest = frame.Cut(rest)
			for _, text := range bytes.Split(batch, []byte("<<"))[1:] {
				payload, _, _ := strings.Cut(string(text), ">>")
				f.note("message %s", payload)
				action, once := strings.CutSuffix(payload, "1")
				if once && len(f.takeEvent("done "+action)) > 0 {
					action = "ok"
				} else if once {
					f.note("done %s", action)
				}
				switch action {
				case "dies":
					f.crash(false)
					<-call.Context().Done()
					return nil
				case "hangs":
					<-call.Context().Done()
					return nil
				case "late":
					time.Sleep(time.Duration(m.GetTimeout()) + lateAnswer/2)
				case "slow":
					time.Sleep(time.Duration(m.GetTimeout()) / 2)
				case "reset":
					return errTestReset
				case "fails":
					return status.Error(codes.Internal, "cannot parse <<fails>>")
				}
				answer.Drop()
			}
			response = frame.AppendAnswer(response, &answer, nil)
		}
		if err := call.SendMsg(&pluginpb.Frame{Id: m.GetId(), Frame: response}); err != nil {
			return err
		}
	}
}

func (f *fleet) settings(text string) *option.Settings {
	settings, err := conformance.Settings(f.t, settingsTable, text)
	must(f.t, err)
	return settings
}

func (f *fleet) tryAuth(ctx context.Context, settings string) (auth.Authenticator, error) {
	a, err := f.plugin.Auth.Open(ctx, f.settings(settings), f.host)
	if err == nil {
		f.t.Cleanup(func() { _ = a.Close(context.Background()) })
	}
	return a, err
}

func (f *fleet) auth() auth.Authenticator {
	f.t.Helper()
	a, err := f.tryAuth(f.t.Context(), "{}")
	must(f.t, err)
	return a
}

// login returns the name of the instance that has answered, or the text of an error.
func login(a auth.Authenticator, patience time.Duration) string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	verdict, err := a.Authenticate(ctx, new(auth.Attempt))
	if err != nil {
		return err.Error()
	}
	return verdict.Detail
}
