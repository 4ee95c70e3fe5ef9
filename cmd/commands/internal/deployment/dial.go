package deployment

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/deployments/api"
)

// socketTimeout limits each step of connecting through the admin socket.
const socketTimeout = 15 * time.Second

// socketFlags select a server on this machine. They ignore TRELLIS_ADMIN_SOCKET, because a variable must not turn a
// tenant's deployment into the operator's.
func socketFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "c", TakesFile: true,
			Usage: "configuration `FILE` of a server on this machine; acts as the system account"},
		&cli.StringFlag{Name: "socket", TakesFile: true, Usage: "admin `SOCKET` of such a server"},
	}
}

// open connects through the admin socket if a flag selects one, and otherwise as a client.
func open(ctx context.Context, cmd *cli.Command, options ...nats.Option) (*nats.Conn, error) {
	if !cmd.IsSet("c") && !cmd.IsSet("socket") {
		dialer, err := connect.NewDialer(ctx, cmd)
		if err != nil {
			return nil, err
		}
		return dialer.Dial(cmd.FullName(), options...)
	}
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	socket, err := selectSocket(ctx, cmd)
	if errors.Is(err, configured.ErrNoServer) {
		return nil, unavailable(err)
	}
	if err != nil {
		return nil, err
	}
	conn, err := admin.Socket(socket).Connect(ctx)
	if err != nil {
		return nil, unavailable(err)
	}
	options = append(options, nats.InProcessServer(established{conn}), nats.Name(cmd.FullName()),
		nats.CustomInboxPrefix(admin.InboxPrefix), nats.Timeout(socketTimeout))
	return nats.Connect("", options...)
}

// unavailable gives a failure to connect the code that it has for a client.
func unavailable(err error) error { return &api.Error{Code: api.Unavailable, Description: err.Error()} }

// selectSocket returns the socket that the flags select. It refuses the flags of a client, which would have no effect.
func selectSocket(ctx context.Context, cmd *cli.Command) (string, error) {
	for _, flag := range connect.Flags() {
		if name := flag.Names()[0]; cmd.IsSet(name) && !isFromEnvironment(cmd, flag) {
			return "", usage.Errorf("--%s cannot be combined with -c or --socket, which act as the system account; "+
				"to act for a tenant, use --owner ACCOUNT", name)
		}
	}
	socket, file := cmd.String("socket"), cmd.String("c")
	switch {
	case (socket == "") == (file == ""):
		return "", usage.Errorf("give either -c with a file or --socket with a path")
	case socket != "":
		return socket, nil
	}
	return configured.AdminSocket(ctx, file)
}

func isFromEnvironment(cmd *cli.Command, flag cli.Flag) bool {
	text, ok := flag.(*cli.StringFlag)
	if !ok {
		return false
	}
	value, found := text.Sources.Lookup()
	return found && value == cmd.String(text.Name)
}

// established gives nats.go a connection that is already open.
type established struct{ conn net.Conn }

func (e established) InProcessConn() (net.Conn, error) { return e.conn, nil }
