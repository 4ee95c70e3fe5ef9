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

	"github.com/hashicorp/go-hclog"
	goplugin "github.com/hashicorp/go-plugin"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"google.golang.org/grpc"
)

// Drivers are what a plugin serves: one driver of one contract, or one of each of several.
type Drivers struct {
	// Version of the plugin, for listings.
	Version string

	Auth      auth.Driver
	Transform transform.Driver
	Storage   storage.Driver
}

// Manifest is what the drivers say of themselves.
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

// Serve is the whole of a plugin's main function; it ends the process. Started by a broker, the
// program serves it until the broker closes it or ends, however that happens. A person can
// start it as well:
//
//	PROGRAM manifest              prints the manifest, to be kept in PROGRAM.manifest.json
//	PROGRAM listen -address ...   serves brokers that reach it by address; -help tells more
func Serve(d Drivers) { os.Exit(Run(d, os.Args[1:], os.Stdout, os.Stderr)) }

// Run is Serve in a program that does other things too. It returns the exit code.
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
	// The log goes where the process was told to write. What else is printed, go-plugin
	// takes from now on.
	stderr := os.Stderr
	served := newServer(d, newLog(stderr))
	go endWithBroker(served)
	goplugin.Serve(&goplugin.ServeConfig{
		HandshakeConfig:  proto.Handshake,
		VersionedPlugins: map[int]goplugin.PluginSet{proto.Version: {"trellis": &services{server: served}}},
		TLSProvider:      brokerTLS(),
		GRPCServer:       newGRPCServer,
		Logger:           hclog.New(&hclog.LoggerOptions{Output: stderr, Level: hclog.Error, JSONFormat: true}),
	})
}

// endWithBroker ends the process when the broker is gone: it holds the other end of the
// standard input, and never writes to it.
func endWithBroker(s *server) {
	_, _ = io.Copy(io.Discard, os.Stdin) // whatever ends it
	s.drain()
	os.Exit(0)
}

// newLog is the log of drivers: a line of JSON for each entry, which the broker understands.
func newLog(out io.Writer) *slog.Logger {
	return slog.New(slog.NewJSONHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// services registers the services of a plugin, in the form that go-plugin wants.
type services struct {
	goplugin.NetRPCUnsupportedPlugin
	server *server
}

// GRPCServer implements goplugin.GRPCPlugin.
func (s *services) GRPCServer(_ *goplugin.GRPCBroker, g *grpc.Server) error {
	s.server.register(g)
	return nil
}

// GRPCClient implements goplugin.GRPCPlugin: the broker has a client of its own.
func (*services) GRPCClient(_ context.Context, _ *goplugin.GRPCBroker, conn *grpc.ClientConn) (any, error) {
	return conn, nil
}
