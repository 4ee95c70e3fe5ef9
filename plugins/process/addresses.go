package process

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Addresses is the runtime of plugins that run externally and are reached by address. It is safe for concurrent use.
type Addresses struct{ timing timing }

// NewAddresses makes the runtime.
func NewAddresses() *Addresses {
	p := defaultTiming
	p.starts = math.MaxInt // never stop reconnecting to an external plugin
	p.longest = 5 * time.Second
	return &Addresses{timing: p}
}

var (
	certOption = option.Text("cert_file").Required().
			Doc("PEM file of the broker's client certificate.")
	keyOption = option.Text("key_file").Required().
			Doc("PEM file of its private key.")
	caOption = option.Text("ca_file").Required().
			Doc("PEM file of the CAs for the plugin's certificate.")
	serverOption = option.Text("server_name").
			Doc("Expected name in the plugin's certificate; default: the host of the address.")
	tlsOption = option.Block("tls", option.NewTable(certOption, keyOption, caOption, serverOption)).
			Doc("Mutual TLS; required except on a Unix socket.")

	addressTable = option.NewTable(tlsOption, startOption)
)

// Name returns the configuration key.
func (*Addresses) Name() string { return "address" }

// Options returns the options of such a plugin in the configuration.
func (*Addresses) Options() *option.Table { return addressTable }

// Inspect validates the address and returns artefact.ErrNoManifest: only Load can describe the plugin.
func (*Addresses) Inspect(a *artefact.Artefact) (artefact.Manifest, error) {
	if _, err := newServer(a); err != nil {
		return artefact.Manifest{}, err
	}
	return artefact.Manifest{}, artefact.ErrNoManifest
}

// Load requests the manifest from the plugin at an address.
func (r *Addresses) Load(ctx context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	where, err := newServer(a)
	if err != nil {
		return nil, err
	}
	p := &source{endpoint: where, timing: r.timing, log: a.Log}
	p.timing.start = startOption.Get(a.Settings)
	m, err := ask(ctx, where, p.timing)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", where, err)
	}
	return p.load(m, artefact.Sum{}), nil
}

// server is an external plugin.
type server struct {
	address     string // as configured
	target      string // the gRPC target
	credentials credentials.TransportCredentials
}

var _ endpoint = (*server)(nil)

// socketPrefix begins the address of a socket in the file system.
const socketPrefix = "unix:"

// errNoTLS refuses a network address without TLS.
var errNoTLS = errors.New(`a plugin on the network requires mutual TLS: the "tls" block is missing`)

func newServer(a *artefact.Artefact) (*server, error) {
	s := &server{address: a.Location, target: "passthrough:///" + a.Location, credentials: insecure.NewCredentials()}
	socket := strings.HasPrefix(a.Location, socketPrefix)
	if socket {
		s.target = a.Location
	} else if _, _, err := net.SplitHostPort(a.Location); err != nil {
		return nil, err
	}
	settings := tlsOption.Get(a.Settings)
	if settings == nil {
		if !socket {
			return nil, errNoTLS
		}
		return s, nil
	}
	secured, err := newFileCredentials(settings)
	if err != nil {
		return nil, err
	}
	s.credentials = secured
	return s, nil
}

// grants returns nil: the broker does not control an external plugin's rights.
func (*server) grants() []artefact.Grant { return nil }

func (s *server) String() string { return s.address }

// connect creates a connection, which is established by the first call.
func (s *server) connect(context.Context) (*connection, error) {
	r := new(router)
	options := append(dialOptions(), grpc.WithTransportCredentials(s.credentials),
		grpc.WithUnaryInterceptor(r.call), grpc.WithStreamInterceptor(r.stream))
	conn, err := grpc.NewClient(s.target, options...)
	if err != nil {
		return nil, err
	}
	return &connection{conn: conn, router: r, close: func() { _ = conn.Close() }}, nil
}

// manifest implements endpoint.
func (*server) manifest(ctx context.Context, c *connection) (artefact.Manifest, error) {
	d, err := describe(ctx, c)
	return d.manifest, err
}
