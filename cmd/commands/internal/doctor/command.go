package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// Command returns `trellis doctor`.
func Command(drivers host.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "doctor",
		Usage: "say what does not serve, and what to do about it",
		Description: "Lists each stream, store and server that heals or waits, and warns of what is about to " +
			"fail, with the next step. It needs no majority, changes nothing without --yes, and exits with 0 only " +
			"if everything serves. " + connect.ServerHelp +
			` With -c it reads the stores of a server that is stopped.

   trellis doctor -c server.conf`,
		Flags: append(connect.ServerFlags(),
			&cli.BoolFlag{Name: "json", Usage: "print JSON"},
			&cli.BoolFlag{Name: "all", Usage: "also list what serves"},
			&cli.StringFlag{Name: "accept-loss", Usage: "print what is lost if `NAME` stops waiting", OnlyOnce: true},
			&cli.BoolFlag{Name: "yes", Usage: "with --accept-loss: give that up"}),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			err := run(ctx, cmd, drivers)
			if errors.Is(err, store.ErrInUse) {
				return adviseOnServer(ctx, cmd.String("c"), err)
			}
			return err
		},
	}
}

// adviseOnServer says how to reach the server that uses the stores of a file.
func adviseOnServer(ctx context.Context, file string, inUse error) error {
	_, err := configured.DefaultSocket(ctx, file)
	if other, found := errors.AsType[*configured.OtherVariableError](err); found {
		return fmt.Errorf("%w.\n%s", inUse, other.Advice())
	}
	return fmt.Errorf("%w. To ask that server, run this as its user and with its file, or give it an "+
		"admin_socket, or leave -c out and connect as a user of the system account", inUse)
}

// target is a running or a stopped server.
type target interface {
	diagnose(context.Context, doctor.Request) (doctor.Result, error)
	accept(context.Context, doctor.AcceptRequest) (doctor.Outcome, error)
}

func run(ctx context.Context, cmd *cli.Command, drivers host.Drivers) error {
	name := cmd.String("accept-loss")
	switch {
	case cmd.Args().Present():
		return usage.Errorf("unexpected argument %q", cmd.Args().First())
	case name == "" && (cmd.Bool("yes") || cmd.IsSet("accept-loss")):
		return usage.Errorf("name what to give up, with --accept-loss NAME")
	}
	var server target = runningServer{cmd}
	if isStopped(ctx, cmd) {
		local := &stoppedServer{file: cmd.String("c"), drivers: drivers, steps: cmd.Root().ErrWriter}
		restoreUser, err := local.load()
		if err != nil {
			return err
		}
		defer restoreUser()
		server = local
	}
	if name != "" {
		outcome, err := server.accept(ctx, doctor.AcceptRequest{Name: name, Apply: cmd.Bool("yes")})
		if err != nil {
			return err
		}
		return printOutcome(cmd, outcome)
	}
	result, err := server.diagnose(ctx, doctor.Request{All: cmd.Bool("all")})
	if err != nil {
		return err
	}
	return printResult(cmd, result)
}

// isStopped reports whether the flags name a configuration on whose admin socket no server listens.
func isStopped(ctx context.Context, cmd *cli.Command) bool {
	file, socket := cmd.String("c"), cmd.String("socket")
	if file == "" {
		return false
	}
	if socket == "" {
		found, err := configured.AdminSocket(ctx, file)
		if errors.Is(err, configured.ErrNoServer) || isOtherServer(ctx, file, found) {
			return true
		}
		if err != nil { // the request reports it
			return false
		}
		socket = found
	}
	err := admin.Socket(socket).Probe(ctx)
	return err != nil && !errors.Is(err, os.ErrPermission)
}

// isOtherServer reports whether a socket is only that of a server with the same file, but with other stores.
func isOtherServer(ctx context.Context, file, socket string) bool {
	byDefault, _ := configured.DefaultSocket(ctx, file) // both are empty if there are several such servers
	return socket == byDefault && stopped.HasIdleStores(file)
}

type runningServer struct{ cmd *cli.Command }

func (s runningServer) diagnose(ctx context.Context, q doctor.Request) (doctor.Result, error) {
	result, err := doctor.Check.Ask(ctx, running.Server(s.cmd), q)
	if _, answered := errors.AsType[admin.ServerError](err); answered {
		return result, fmt.Errorf("nothing was checked: %w", err)
	}
	if err != nil {
		return result, fmt.Errorf("nothing was checked: %w\n"+
			"For a stopped server, use -c FILE", err)
	}
	return result, nil
}

func (s runningServer) accept(ctx context.Context, q doctor.AcceptRequest) (doctor.Outcome, error) {
	return doctor.Accept.Ask(ctx, running.Server(s.cmd), q)
}
