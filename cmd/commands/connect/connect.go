package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/internal/base/clientfiles"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
)

// connectTimeout limits a connection attempt.
const connectTimeout = 5 * time.Second

// errHalfCertificate means that only one of a certificate and its key was given.
var errHalfCertificate = usage.Errorf("-tlscert and -tlskey must be used together")

// Dialer connects with the flags of one command.
type Dialer struct {
	servers string
	options []nats.Option
}

// NewDialer reads the flags. On a terminal, it prompts for a missing password.
func NewDialer(ctx context.Context, cmd *cli.Command) (*Dialer, error) {
	d := &Dialer{servers: cmd.String("server"), options: []nats.Option{nats.Timeout(connectTimeout)}}
	if network := hostnet.From(ctx); !hostnet.IsSystem(network) {
		d.options = append(d.options, nats.SetCustomDialer(hostnet.Dialer{Network: network}), nats.SkipHostLookup())
	}
	readers := []func(context.Context, *cli.Command) ([]nats.Option, error){inboxOptions, credentialOptions, tlsOptions}
	for _, read := range readers {
		options, err := read(ctx, cmd)
		if err != nil {
			return nil, err
		}
		d.options = append(d.options, options...)
	}
	return d, nil
}

// Dial connects. name identifies the connection in the server's monitoring.
func (d *Dialer) Dial(name string, options ...nats.Option) (*nats.Conn, error) {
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

// inboxOptions returns the option for the prefix of reply subjects, if there is one.
func inboxOptions(_ context.Context, cmd *cli.Command) ([]nats.Option, error) {
	if !cmd.IsSet("inbox-prefix") {
		return nil, nil
	}
	prefix := cmd.String("inbox-prefix")
	hasEmptyToken := slices.Contains(strings.Split(prefix, "."), "")
	if hasEmptyToken || strings.ContainsAny(prefix, "*> ") || strings.ContainsFunc(prefix, printable.IsControl) {
		return nil, usage.Errorf("-inbox-prefix %q: want a subject without wildcards, such as _INBOX.ann", prefix)
	}
	return []nats.Option{nats.CustomInboxPrefix(prefix)}, nil
}

// credentialOptions returns the options that authenticate the client.
func credentialOptions(ctx context.Context, cmd *cli.Command) ([]nats.Option, error) {
	var options []nats.Option
	if file := cmd.String("creds"); file != "" {
		options = append(options, clientfiles.Credentials(file))
	}
	if file := cmd.String("nkey"); file != "" {
		option, err := clientfiles.Nkey(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		options = append(options, option)
	}
	if token := cmd.String("token"); token != "" {
		options = append(options, nats.Token(token))
	}
	if user := cmd.String("user"); user != "" {
		password := cmd.String("password")
		if secrets := terminal.NewSecrets(cmd.Root().Reader, cmd.Root().ErrWriter); password == "" && secrets.Typed() {
			var err error
			password, err = secrets.Read(ctx, fmt.Sprintf("Password of %s: ", user))
			if err != nil {
				return nil, fmt.Errorf("reading the password: %w", err)
			}
		}
		options = append(options, nats.UserInfo(user, password))
	}
	return options, nil
}

// tlsOptions returns the options for TLS.
func tlsOptions(_ context.Context, cmd *cli.Command) ([]nats.Option, error) {
	var options []nats.Option
	certificate, key := cmd.String("tlscert"), cmd.String("tlskey")
	if (certificate == "") != (key == "") {
		return nil, errHalfCertificate
	}
	if cmd.Bool("insecure") {
		// This option comes first, because it replaces the configuration that the others modify.
		options = append(options, nats.Secure(&tls.Config{InsecureSkipVerify: true}))
	}
	options = append(options, clientfiles.TLS(certificate, key, cmd.String("tlscacert")))
	if cmd.Bool("tlsfirst") {
		options = append(options, nats.TLSHandshakeFirst())
	}
	return options, nil
}
