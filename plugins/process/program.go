package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	goplugin "github.com/hashicorp/go-plugin"
	"github.com/hashicorp/go-plugin/runner"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto"
	"google.golang.org/grpc"
)

// program is a plugin's executable with its settings.
type program struct {
	path    string
	file    *programFile
	args    []string
	env     map[string]string
	limits  limits
	timeout time.Duration // to start
	log     *slog.Logger
	privacy *privacy
	// onManifest is called with the manifest of each process that was started, and the digest of its file.
	onManifest func(artefact.Sum, artefact.Manifest)
}

func (p *program) newOutput() *output { return &output{log: p.log, privacy: p.privacy} }

// limits of one process; zero is none.
type limits struct {
	memory int64 // bytes of data
	files  int64 // open files
}

var _ endpoint = (*program)(nil)

// connect starts a process and connects to it.
func (p *program) connect(ctx context.Context) (*connection, error) {
	sum, err := p.file.currentSum()
	if err != nil {
		return nil, err
	}
	ours, err := newIdentity()
	if err != nil {
		return nil, err
	}
	its, err := newIdentity()
	if err != nil {
		return nil, err
	}
	tls, err := ours.client(its)
	if err != nil {
		return nil, err
	}
	var process *child
	client := goplugin.NewClient(&goplugin.ClientConfig{
		HandshakeConfig:  proto.Handshake,
		VersionedPlugins: map[int]goplugin.PluginSet{proto.Version: {dispensed: connections{}}},
		AllowedProtocols: []goplugin.Protocol{goplugin.ProtocolGRPC},
		RunnerFunc: func(_ hclog.Logger, prepared *exec.Cmd, sockets string) (runner.Runner, error) {
			process, err = newChild(ctx, p, p.environment(prepared.Env, ours, its), sockets)
			return process, err
		},
		TLSConfig: tls, SkipHostEnv: true, StartTimeout: p.timeout, Logger: hclog.NewNullLogger(),
		SyncStdout: p.newOutput(), SyncStderr: p.newOutput(),
		GRPCDialOptions: dialOptions(), UnixSocketConfig: &goplugin.UnixSocketConfig{TempDir: socketParent()},
	})
	conn, err := dispense(client)
	if err == nil && !process.started() {
		err = context.Cause(ctx)
	}
	if err != nil {
		client.Kill()
		return nil, p.explain(ctx, process, err)
	}
	// The process's only connection is established, so remove the socket now: a killed broker could not.
	process.forget()
	return &connection{
		conn: conn, sum: sum, pid: process.command.Process.Pid, ended: process.exited, reason: process.reason,
		kill: func() { _ = process.Kill(context.Background()) }, // never fails
		close: func() {
			process.end()
			client.Kill() // releases go-plugin's resources
		},
	}, nil
}

// open implements endpoint. The program, or a script that it runs, may have been replaced since it was loaded.
func (p *program) open(ctx context.Context, c *connection, o *opening) (*session, error) {
	current, err := p.manifest(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := o.checkManifest(current); err != nil {
		return nil, err
	}
	return openSession(ctx, c, o)
}

// manifest implements endpoint. The file beside the program may be from another version, so it counts only if the
// program does not implement Describe.
func (p *program) manifest(ctx context.Context, c *connection) (artefact.Manifest, error) {
	d, err := describe(ctx, c)
	if errors.As(err, new(*HandshakeError)) {
		if filed, unreadable := artefact.ReadManifest(p.path); unreadable == nil {
			d.manifest = filed
			err = nil
		}
	}
	if err == nil {
		p.onManifest(c.sum, d.manifest)
	}
	return d.manifest, err
}

// dispensed is the plugin name under which go-plugin dispenses connections.
const dispensed = "trellis"

// dispense starts the process of a client and returns the connection to it.
func dispense(client *goplugin.Client) (*grpc.ClientConn, error) {
	protocol, err := client.Client()
	if err != nil {
		return nil, err
	}
	conn, err := protocol.Dispense(dispensed)
	if err != nil {
		return nil, err
	}
	return conn.(*grpc.ClientConn), nil
}

// explain returns the cause of a failed start.
func (p *program) explain(ctx context.Context, process *child, err error) error {
	if process == nil {
		return err
	}
	defer process.forget()
	if process.command.Process == nil {
		return err // the file is missing or not executable
	}
	process.end()
	switch {
	case endOf(ctx) != nil:
		return process.stdout.explain(context.Cause(ctx))
	case process.stdout.failed != nil:
		return process.stdout.failed
	case !process.stdout.said && process.killed.Load():
		return process.stdout.explain(fmt.Errorf("no handshake within %v: %w", p.timeout, process.reason()))
	case !process.stdout.said:
		return process.stdout.explain(fmt.Errorf("no handshake: %w", process.reason()))
	}
	return errors.Join(err, process.reason())
}

// environment returns a process's whole environment: go-plugin's variables, the certificates, and the configured
// variables.
func (p *program) environment(prepared []string, ours, its identity) []string {
	environment := append(prepared,
		proto.ClientVariable+"="+string(ours.certificate),
		proto.CertificateVariable+"="+string(its.certificate),
		proto.KeyVariable+"="+string(its.key))
	for _, name := range slices.Sorted(maps.Keys(p.env)) {
		environment = append(environment, name+"="+p.env[name])
	}
	return environment
}

// grants returns the configured variables, and unenforced grants for files and the network: a process has the rights of
// the broker's user.
func (p *program) grants() []artefact.Grant {
	all := []artefact.Grant{{Name: "files"}, {Name: "network"}}
	for _, name := range slices.Sorted(maps.Keys(p.env)) {
		all = append(all, artefact.Grant{Name: "env " + name, Enforced: true})
	}
	return all
}

func (p *program) String() string { return strings.Join(append([]string{p.path}, p.args...), " ") }

// connections is a go-plugin plugin that dispenses the gRPC connection itself, for use with sdk/proto.
type connections struct {
	goplugin.NetRPCUnsupportedPlugin
}

// GRPCServer implements goplugin.GRPCPlugin.
func (connections) GRPCServer(*goplugin.GRPCBroker, *grpc.Server) error { return nil }

// GRPCClient implements goplugin.GRPCPlugin.
func (connections) GRPCClient(_ context.Context, _ *goplugin.GRPCBroker, conn *grpc.ClientConn) (any, error) {
	return conn, nil
}
