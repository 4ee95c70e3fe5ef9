package running

import (
	"context"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/internal/base/admin"
)

// Server returns the server that a command's connect.ServerFlags name. Each request opens a connection.
func Server(cmd *cli.Command) admin.Conn { return server{cmd} }

type server struct{ cmd *cli.Command }

func (s server) Ask(ctx context.Context, verb string, request, data any) error {
	return connect.Ask(ctx, s.cmd, verb, request, data)
}
