package login

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/server/standard"
)

const testHelp = `Shows what each entry of the chain says about a login on the client port, and the resulting rights.
Exits with 0 only if it is accepted. If a server runs with the configuration, that server is asked. Otherwise the
command opens the authenticators itself, and those that need key-value buckets or other clients fail.

With --user and neither a password nor a token, the password is asked for, or read from standard input.
With --publish or --subscribe, it also says who decides on that subject, and exits with 0 only if all are allowed.

   trellis auth test -c server.conf --user ann
   trellis auth test -c server.conf --user ann --subscribe room.7
   trellis auth test -c server.conf --creds ann.creds
   trellis auth test -c server.conf --tlscert ann.pem --tlskey ann-key.pem`

// Command returns the command auth.
func Command(drivers daemon.Drivers) *cli.Command {
	test := &cli.Command{
		Name:        "test",
		Usage:       "show what the authenticators say about a login",
		Description: testHelp,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "config", Aliases: []string{"c"}, TakesFile: true, Usage: "configuration `FILE`"},
			&cli.StringFlag{Name: "user", Usage: "`NAME` of the user"},
			&cli.StringFlag{Name: "password", Aliases: []string{"pass"}, Usage: "`PASSWORD` of the user"},
			&cli.StringFlag{Name: "token", Usage: "`TOKEN` to send"},
			&cli.StringFlag{Name: "creds", TakesFile: true, Usage: "`FILE` of credentials: a JWT and its seed"},
			&cli.StringFlag{Name: "nkey", TakesFile: true, Usage: "`FILE` with the seed of a user"},
			&cli.StringFlag{Name: "tlscert", TakesFile: true, Usage: "PEM `FILE` of the client's certificate"},
			&cli.StringFlag{Name: "tlskey", TakesFile: true, Usage: "PEM `FILE` of its private key"},
			&cli.StringFlag{Name: "name", Usage: "`NAME` that the client gives itself"},
			&cli.StringFlag{Name: "address", Value: "127.0.0.1", Usage: "`IP` address of the client"},
			&cli.StringFlag{Name: "client-id", Usage: "log in as an MQTT client with this `ID`"},
			&cli.StringSliceFlag{Name: "publish", Usage: "try to publish on `SUBJECT`"},
			&cli.StringSliceFlag{Name: "subscribe", Usage: "try to subscribe to `SUBJECT`, or to \"SUBJECT QUEUE\""},
			&cli.BoolFlag{Name: "offline", Usage: "use the file even if its server runs"},
		},
		DisableSliceFlagSeparator: true, // a subject may have a comma

		Action: func(ctx context.Context, cmd *cli.Command) error { return run(ctx, cmd, drivers) },
	}
	return &cli.Command{Name: "auth", Usage: "test authentication", Commands: []*cli.Command{test}}
}

func run(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers) error {
	switch {
	case cmd.Args().Present():
		return usage.Errorf("unexpected argument; use --user, --password or --token")
	case cmd.String("config") == "":
		return usage.Errorf("a configuration is required: -c FILE")
	}
	o, report, err := config.Load(cmd.String("config"), os.LookupEnv)
	if err == nil {
		err = report.Err()
	}
	socket := serverSocket(ctx, cmd)
	if err != nil && socket == "" {
		return err
	}
	login, err := loginOf(ctx, cmd)
	if err != nil {
		return err
	}
	var trace *observe.LoginTrace
	if socket != "" {
		trace, err = askServer(ctx, cmd, socket, o, login)
	} else {
		trace, err = try(ctx, cmd, drivers, o, login)
	}
	if err != nil {
		return err
	}
	if trace.Warning != "" {
		fmt.Fprintln(cmd.Root().ErrWriter, "warning:", observe.Text(trace.Warning))
	}
	if len(trace.Entries) == 0 && trace.Rights != nil {
		fmt.Fprintln(cmd.Root().ErrWriter, "warning: the configuration has no authentication")
	}
	switch err := trace.Print(cmd.Root().Writer); {
	case trace.Outage:
		return fmt.Errorf("authentication is unavailable: %s", observe.Text(trace.Refusal))
	case trace.Rights == nil:
		return fmt.Errorf("the login is refused: %s", observe.Text(trace.Refusal))
	default:
		return errors.Join(err, firstRefusal(trace.Decisions))
	}
}

func loginOf(ctx context.Context, cmd *cli.Command) (login observe.Login, err error) {
	login = observe.Login{
		User: cmd.String("user"), Password: cmd.String("password"), Token: cmd.String("token"),
		Client: cmd.String("name"), ClientID: cmd.String("client-id"),
	}
	if login.Client != "" && login.ClientID != "" {
		return login, usage.Errorf("the name of an MQTT client is its ID: use either --name or --client-id")
	}
	login.Operations, err = operationsOf(cmd)
	if err != nil {
		return login, err
	}
	login.Address, err = netip.ParseAddr(cmd.String("address"))
	if err != nil {
		return login, usage.Errorf("--address must be an IP address, not %q", cmd.String("address"))
	}
	if err := addSignature(cmd, &login); err != nil {
		return login, err
	}
	if err := addCertificate(cmd, &login); err != nil {
		return login, err
	}
	if login.User == "" || cmd.IsSet("password") || login.Token != "" {
		return login, nil
	}
	login.Password, err = terminal.NewSecrets(cmd.Root().Reader, cmd.Root().ErrWriter).Read(ctx, "Password: ")
	if err != nil && !errors.Is(err, io.EOF) {
		return login, fmt.Errorf("reading the password: %w", err)
	}
	return login, nil
}

// serverSocket returns the socket of the server to ask, or "".
func serverSocket(ctx context.Context, cmd *cli.Command) string {
	if cmd.Bool("offline") {
		return ""
	}
	socket, err := configured.AdminSocket(ctx, cmd.String("config"))
	if err == nil {
		err = admin.Socket(socket).Probe(ctx)
	}
	if err == nil {
		return socket
	}
	if !errors.Is(err, configured.ErrNoServer) {
		fmt.Fprintf(cmd.Root().ErrWriter, "using the file, because no server answers: %v\n", err)
	}
	return ""
}

// try asks the authenticators of the file.
func try(
	ctx context.Context, cmd *cli.Command, drivers daemon.Drivers, o *config.Options, login observe.Login,
) (*observe.LoginTrace, error) {
	notes := cmd.Root().ErrWriter
	registry, err := host.NewRegistry(drivers)
	if err != nil {
		return nil, err
	}
	trace, err := standard.ModulesFrom(ctx).TraceLogin(ctx, o, registry, driverLog{notes}, login)
	if err == nil && trace.Rights == nil && needsServer(o) {
		fmt.Fprintln(notes, "warning: grants and auth callout work only in a running server")
	}
	return trace, err
}

// needsServer reports whether an authenticator may ask for buckets or other clients.
func needsServer(o *config.Options) bool {
	hasGrants := func(a *config.Authenticator) bool { return a.Grants != nil }
	return slices.ContainsFunc(o.Auth, hasGrants) || o.Authorization != nil && o.Authorization.Callout != nil
}

// askServer asks the running server. o is nil if the file cannot be read.
func askServer(
	ctx context.Context, cmd *cli.Command, socket string, o *config.Options, login observe.Login,
) (*observe.LoginTrace, error) {
	notes := cmd.Root().ErrWriter
	fmt.Fprintf(notes, "asking the running server at %s\n", socket)
	trace, err := observe.TryLogin.Ask(ctx, running.Server(cmd), login)
	if err != nil {
		return nil, err
	}
	if o == nil {
		fmt.Fprintln(notes, "warning: the file cannot be read here, so it was not compared with the server's")
	} else if trace.Digest != o.Digest {
		fmt.Fprintln(notes, "warning: the server's configuration differs from the file; --offline tests the file")
	}
	return &trace, nil
}

// driverLog prints the warnings and errors of drivers.
type driverLog struct{ out io.Writer }

func (driverLog) Debug() bool            { return false }
func (driverLog) Debugf(string, ...any)  {}
func (driverLog) Noticef(string, ...any) {}

func (l driverLog) Warnf(format string, args ...any) {
	fmt.Fprintf(l.out, "warning: %s\n", observe.Text(fmt.Sprintf(format, args...)))
}

func (l driverLog) Errorf(format string, args ...any) { l.Warnf(format, args...) }
