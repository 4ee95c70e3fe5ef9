package connect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
)

// connectTimeout limits a connection attempt.
const connectTimeout = 5 * time.Second

// Dialer connects with the flags of one command.
type Dialer struct {
	servers           string
	options           []nats.Option
	domain, apiPrefix string // of JetStream
}

// NewDialer reads the flags, and the context that they name. On a terminal, it prompts for a missing password.
func NewDialer(ctx context.Context, cmd *cli.Command) (*Dialer, error) {
	s, err := chooseSettings(cmd)
	if err != nil {
		return nil, err
	}
	if err := checkPasswordFlag(cmd, &s); err != nil {
		return nil, err
	}
	secrets := terminal.NewSecrets(cmd.Root().Reader, cmd.Root().ErrWriter)
	if s.user != "" && s.password == "" && secrets.Typed() {
		s.password, err = secrets.Read(ctx, fmt.Sprintf("Password of %s: ", printable.Line(s.user)))
		if err != nil {
			return nil, fmt.Errorf("reading the password: %w", err)
		}
	}
	d, err := newDialer(&s)
	if network := hostnet.From(ctx); err == nil && s.proxy == nil && !hostnet.IsSystem(network) {
		d.options = append(d.options, nats.SetCustomDialer(hostnet.Dialer{Network: network}), nats.SkipHostLookup())
	}
	return d, err
}

// NewContextDialer returns the dialer of a context alone, for a command that uses only the JetStream of the server
// itself. Internal use: only the command migrate needs it.
func NewContextDialer(name string) (*Dialer, error) {
	s, err := loadContext(name, func(*contextFile) {})
	if err != nil {
		return nil, err
	}
	if s.domain != "" || s.apiPrefix != "" {
		return nil, fmt.Errorf("context %q: this command cannot use jetstream_domain or jetstream_api_prefix. "+
			"Use a context without them, whose url names a server that has the streams", name)
	}
	return newDialer(&s)
}

func newDialer(s *settings) (*Dialer, error) {
	options, err := s.options()
	if err != nil {
		return nil, err
	}
	options = append(options, nats.Timeout(connectTimeout))
	return &Dialer{servers: s.servers, options: options, domain: s.domain, apiPrefix: s.apiPrefix}, nil
}

// Dial connects. name identifies the connection in the server's monitoring. If the context has a JetStream domain, Dial
// refuses a server outside of it, because a command's requests act on the server that it has connected to.
func (d *Dialer) Dial(name string, options ...nats.Option) (*nats.Conn, error) {
	nc, err := d.DialAnyDomain(name, options...)
	if err != nil {
		return nil, err
	}
	if err := d.checkDomain(nc); err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

// DialAnyDomain is Dial for a command that works through a server of any domain. It sends only plain messages, or
// requests to a [Dialer.JetStreamSubject]. Internal use: only the commands need it.
func (d *Dialer) DialAnyDomain(name string, options ...nats.Option) (*nats.Conn, error) {
	nc, err := nats.Connect(d.servers, append(append([]nats.Option{nats.Name(name)}, d.options...), options...)...)
	if err != nil {
		return nil, &Error{Servers: redact.Servers(d.servers), Err: redact.Error(err)}
	}
	return nc, nil
}

// Error is a failure to connect.
type Error struct {
	Servers string // URLs without credentials
	Err     error
}

// Error names the servers and the reason.
func (e *Error) Error() string {
	reason := strings.TrimPrefix(e.Err.Error(), "nats: ")
	if errors.Is(e.Err, nats.ErrNoServers) {
		reason = "no server is listening or responding"
	}
	return fmt.Sprintf("cannot connect to %s: %s", e.Servers, reason)
}

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Err }
