package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"

	"github.com/hashicorp/go-hclog"
	goplugin "github.com/hashicorp/go-plugin"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"google.golang.org/grpc"
)

// Drivers are the drivers that a plugin serves: at most one for each contract.
type Drivers struct {
	// Version is the plugin's version, for listings.
	Version string

	Auth      auth.Driver
	Transform transform.Driver
	Storage   storage.Driver
}

// Manifest returns the plugin's manifest, built from the drivers' descriptions.
func (d Drivers) Manifest() artefact.Manifest {
	m := artefact.Manifest{Version: d.Version}
	if d.Auth != nil {
		description := d.Auth.Describe()
		m.Auth = &description
	}
	if d.Transform != nil {
		description := d.Transform.Describe()
		m.Transform = &description
	}
	if d.Storage != nil {
		description := d.Storage.Describe()
		m.Storage = &description
	}
	return m
}

// Serve is the body of a plugin's main function. It does not return. If a broker started the program, it serves that
// broker until the broker closes the plugin or exits for any reason. The program can also be run by hand:
//
//	PROGRAM manifest              prints the manifest, to be saved as PROGRAM.manifest.json
//	PROGRAM listen -address ...   serves brokers that connect by address; see -help
func Serve(d Drivers) { os.Exit(Run(d, os.Args[1:], os.Stdout, os.Stderr)) }

// Run is like Serve, for a program that has other commands too. It returns the exit code.
func Run(d Drivers, args []string, stdout, stderr io.Writer) int {
	manifest := d.Manifest()
	err := manifest.Validate()
	switch {
	case err != nil:
	case os.Getenv(proto.Handshake.MagicCookieKey) == proto.Handshake.MagicCookieValue:
		serveBroker(d)
		return 0
	case len(args) == 1 && args[0] == "manifest":
		encoder := json.NewEncoder(stdout)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(manifest)
	case len(args) > 0 && args[0] == "listen":
		err = listen(d, args[1:], stderr)
	default:
		fmt.Fprintln(stderr, "This program is a Trellis plugin, normally started by the broker. Commands:")
		fmt.Fprintln(stderr, "  manifest   print the plugin's manifest")
		fmt.Fprintln(stderr, "  listen     serve remote brokers; see -help")
		return 2
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(stderr, err)
		return 1
	}
	return 0
}

// serveBroker serves the broker that has started the process.
func serveBroker(d Drivers) {
	stderr := os.Stderr
	direct := directOutput()
	served := newServer(d, newLog(stderr))
	go exitWithBroker(served)
	goplugin.Serve(&goplugin.ServeConfig{
		HandshakeConfig:  proto.Handshake,
		VersionedPlugins: map[int]goplugin.PluginSet{proto.Version: {"trellis": &services{server: served}}},
		TLSProvider:      brokerTLS(),
		Logger:           hclog.New(&hclog.LoggerOptions{Output: stderr, Level: hclog.Error, JSONFormat: true}),
		GRPCServer: func(options []grpc.ServerOption) *grpc.Server {
			return newGRPCServer(append(options, direct...))
		},
	})
}

// directOutput returns server options that put the current os.Stdout and os.Stderr back before the first call.
// go-plugin replaces them with pipes that a goroutine forwards, which loses what is printed just before an exit.
func directOutput() []grpc.ServerOption {
	stdout, stderr := os.Stdout, os.Stderr
	restore := sync.OnceFunc(func() {
		os.Stdout = stdout
		os.Stderr = stderr
	})
	call := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		restore()
		return next(ctx, request)
	}
	stream := func(service any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		restore()
		return next(service, s)
	}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(call), grpc.ChainStreamInterceptor(stream)}
}

// exitWithBroker exits the process when the broker has exited. The broker holds the other end of stdin and never writes
// to it, so the read ends only then.
func exitWithBroker(s *server) {
	_, _ = io.Copy(io.Discard, os.Stdin) // an error also means that the broker is gone
	s.drain()
	os.Exit(0)
}

// newLog returns the drivers' logger. It writes one line of JSON per entry, which the broker parses.
func newLog(out io.Writer) *slog.Logger {
	return slog.New(slog.NewJSONHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// services adapts the plugin's gRPC services to go-plugin.
type services struct {
	goplugin.NetRPCUnsupportedPlugin
	server *server
}

// GRPCServer implements goplugin.GRPCPlugin.
func (s *services) GRPCServer(_ *goplugin.GRPCBroker, g *grpc.Server) error {
	s.server.register(g)
	return nil
}

// GRPCClient implements goplugin.GRPCPlugin. It returns the bare connection, because the broker has its own client.
func (*services) GRPCClient(_ context.Context, _ *goplugin.GRPCBroker, conn *grpc.ClientConn) (any, error) {
	return conn, nil
}
