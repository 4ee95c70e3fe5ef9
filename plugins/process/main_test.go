package process

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	goplugin "github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testrun"
)

// behaviours are what the test binary does as a plugin, by its first argument.
var behaviours = map[string]func(){
	"good": func() { plugin.Serve(plugin.Drivers{Auth: doorkeeper{}}) },
	"exits": func() {
		fmt.Fprintln(os.Stderr, "no licence")
		os.Exit(7)
	},
	"panics":          func() { panic("out of cheese") },
	"is mute":         hang,
	"babbles":         func() { fmt.Println("Hello, I am a plugin!"); os.Exit(0) },
	"floods":          func() { fmt.Print(strings.Repeat("x", 1<<20)); os.Exit(0) },
	"is of version 0": func() { fmt.Println("1|0|unix|/nowhere|grpc|"); hang() },
	"is of version 2": func() { fmt.Println("1|2|unix|/nowhere|grpc|"); hang() },
	"is older":        func() { fmt.Println("1|1|unix|/nowhere|netrpc|"); hang() },
	"lies":            func() { fmt.Println("1|1|unix|/nowhere|grpc|"); hang() },
	"does not want to end": func() {
		signal.Ignore(syscall.SIGTERM, syscall.SIGINT)
		serveNonsense()
		hang()
	},
	"has a child": func() {
		child := exec.Command("/bin/sleep", "1000")
		if err := child.Start(); err != nil {
			panic(err)
		}
		fmt.Fprintln(os.Stderr, "child", child.Process.Pid)
		plugin.Serve(plugin.Drivers{Auth: doorkeeper{}})
	},
	"greets": func() {
		fmt.Print("a banner\r\n\n1|2|3|4|5\n", strings.Repeat("x", 1<<16), "\nloading...")
		plugin.Serve(plugin.Drivers{Auth: doorkeeper{}})
	},
	"is bare":        serveBare,
	"talks nonsense": serveNonsense,
	"counts":         func() { plugin.Serve(plugin.Drivers{Transform: new(counter)}) },
}

func serveNonsense() {
	goplugin.Serve(&goplugin.ServeConfig{
		HandshakeConfig:  proto.Handshake,
		VersionedPlugins: map[int]goplugin.PluginSet{proto.Version: {"nonsense": nonsense{}}},
		GRPCServer:       goplugin.DefaultGRPCServer,
	})
}

// TestMain is also the program of all plugins.
func TestMain(m *testing.M) {
	if os.Getenv(proto.Handshake.MagicCookieKey) != "" {
		behaviours[os.Args[1]]()
	}
	os.Exit(testrun.Main(m))
}

// doorkeeper is an authenticator driver that does what the user's name says.
type doorkeeper struct{}

var doorkeeperTable = option.NewTable(option.Text("greeting"), option.Switch("closed"))

// Describe implements auth.Driver.
func (doorkeeper) Describe() auth.Description {
	return auth.Description{Name: "doorkeeper", Reads: []auth.AttemptField{auth.ReadsUser}, Options: doorkeeperTable}
}

// Open implements auth.Driver.
func (doorkeeper) Open(_ context.Context, s *option.Settings, h host.Host) (auth.Authenticator, error) {
	if s.Bool("closed") {
		return nil, fmt.Errorf("the door is closed")
	}
	h.Log().Info("open", "greeting", s.String("greeting"))
	return &door{host: h}, nil
}

type door struct {
	auth.NoAccounts
	auth.NoTick
	host host.Host
}

// Authenticate implements auth.Authenticator.
func (d *door) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	switch a.User {
	case "dies":
		os.Exit(9)
	case "prints and dies":
		fmt.Fprint(os.Stdout, "line on stdout\nrest on stdout")
		fmt.Fprint(os.Stderr, "line on stderr\nrest on stderr")
		os.Exit(9)
	case "panics":
		panic("out of cheese")
	case "leaks":
		for {
			if _, err := os.Open(os.DevNull); err != nil {
				return auth.Verdict{}, err
			}
		}
	case "sleeps":
		<-ctx.Done()
		return auth.Verdict{}, ctx.Err()
	case "latin1":
		rights := &auth.Permissions{Publish: auth.Subjects{Allow: []string{"caf\xe9"}}}
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{Permissions: rights}}, nil
	case "who":
		return auth.Verdict{Outcome: auth.Reject, Detail: fmt.Sprint(os.Getpid())}, nil
	case "environment":
		return auth.Verdict{Outcome: auth.Reject, Detail: strings.Join(os.Environ(), "\n")}, nil
	case "announces":
		return auth.Verdict{Outcome: auth.NotMine}, d.host.Announce(host.Change{Key: "k"})
	case "speaks":
		_, err := d.host.Sign([]byte("x"))
		return auth.Verdict{Outcome: auth.NotMine}, err
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Key: a.User}}, nil
}

// Close implements auth.Authenticator.
func (*door) Close(context.Context) error { return nil }

// nonsense serves the services of a plugin, and answers what nobody asked.
type nonsense struct {
	goplugin.NetRPCUnsupportedPlugin
	pluginpb.UnimplementedPluginServer
	pluginpb.UnimplementedAuthenticatorServer
	pluginpb.UnimplementedTransformerServer
}

// GRPCServer implements goplugin.GRPCPlugin.
func (n nonsense) GRPCServer(_ *goplugin.GRPCBroker, g *grpc.Server) error {
	pluginpb.RegisterPluginServer(g, n)
	pluginpb.RegisterAuthenticatorServer(g, n)
	pluginpb.RegisterTransformerServer(g, n)
	return nil
}

// GRPCClient implements goplugin.GRPCPlugin.
func (nonsense) GRPCClient(context.Context, *goplugin.GRPCBroker, *grpc.ClientConn) (any, error) {
	return nil, nil
}

// Describe implements pluginpb.PluginServer.
func (nonsense) Describe(context.Context, *pluginpb.DescribeRequest) (*pluginpb.DescribeResponse, error) {
	return &pluginpb.DescribeResponse{Manifest: `{"auth": {"name": "nonsense"}, "transform": {"name": "nonsense", "hooks": ["publish"]}}`}, nil
}

// Open implements pluginpb.PluginServer.
func (nonsense) Open(stream grpc.BidiStreamingServer[pluginpb.FromBroker, pluginpb.ToBroker]) error {
	if _, err := stream.Recv(); err != nil {
		return err
	}
	for _, m := range []*pluginpb.ToBroker{
		{Message: &pluginpb.ToBroker_Request{Request: &pluginpb.Request{Id: 7}}},
		{Message: &pluginpb.ToBroker_Opened{Opened: &pluginpb.Opened{}}},
		{Message: &pluginpb.ToBroker_Opened{Opened: &pluginpb.Opened{Instance: 3}}},
		{},
	} {
		if err := stream.Send(m); err != nil {
			return err
		}
	}
	<-stream.Context().Done()
	return nil
}

// Authenticate implements pluginpb.AuthenticatorServer.
func (nonsense) Authenticate(_ context.Context, a *pluginpb.Attempt) (*pluginpb.Verdict, error) {
	return map[string]*pluginpb.Verdict{
		"nothing": {},
		"unknown": {Outcome: 42, Identity: &pluginpb.Identity{User: "root"}},
	}[a.GetUser()], nil
}

// Transform implements pluginpb.TransformerServer: the first answer is to a question that comes later, all others come too late.
func (nonsense) Transform(stream grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]) error {
	var answer transform.Answer
	answer.Drop()
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		for _, id := range []uint64{m.GetId() + 1, m.GetId() - 1} {
			if err := stream.Send(&pluginpb.Frame{Id: id, Frame: frame.AppendAnswer(nil, &answer, nil)}); err != nil {
				return err
			}
		}
	}
}

// quick is a pace for tests.
var quick = timing{
	first: time.Millisecond, longest: 20 * time.Millisecond, starts: 4,
	check: 50 * time.Millisecond, answer: 2 * time.Second, start: 20 * time.Second, close: time.Second,
}

// load loads the test binary as a plugin that behaves in a way.
func load(t *testing.T, behaviour, more string) (*artefact.Plugin, *plugins, error) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return loadFile(t, program, fmt.Sprintf(`{"args": [%q]%s}`, behaviour, more))
}

// plugins is what a test sees of a plugin besides its drivers.
type plugins struct{ log *conformance.Host }

func loadFile(t *testing.T, program, settings string) (*artefact.Plugin, *plugins, error) {
	t.Helper()
	runtime := &Programs{timing: quick}
	read, err := conformance.Settings(t, runtime.Options(), settings)
	if err != nil {
		t.Fatal(err)
	}
	seen := &plugins{log: new(conformance.Host)}
	a := &artefact.Artefact{Name: "auth/test", Location: program, Settings: read, Log: slog.New(seen.log.Log().Handler())}
	a.Sum = artefact.SumOption.Get(read)
	loaded, err := runtime.Load(context.Background(), a)
	return loaded, seen, err
}

// opened opens the doorkeeper of a plugin that behaves in a way.
func opened(t *testing.T, behaviour, more string) (auth.Authenticator, *artefact.Plugin, *plugins) {
	t.Helper()
	loaded, seen, err := load(t, behaviour, more)
	if err != nil {
		t.Fatal(err)
	}
	a, err := open(t, loaded, `{}`, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Close(context.Background()); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return a, loaded, seen
}

func open(t *testing.T, p *artefact.Plugin, settings string, h host.Host) (auth.Authenticator, error) {
	t.Helper()
	read, err := conformance.Settings(t, p.Auth.Describe().Options, settings)
	if err != nil {
		t.Fatal(err)
	}
	return p.Auth.Open(context.Background(), read, h)
}

// hang blocks until the process is killed. Without cgo, the runtime would report an empty select as a deadlock.
func hang() { time.Sleep(time.Hour) }
