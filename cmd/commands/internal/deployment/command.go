package deployment

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// Commands returns the subcommands of "trellis plugin".
func Commands(drivers host.Drivers, build Builder) []*cli.Command {
	return []*cli.Command{
		deployCommand(drivers, build), historyCommand(), rollbackCommand(), removeCommand(), pushCommand(),
	}
}

func jsonFlag() cli.Flag {
	return &cli.BoolFlag{Name: "json", Usage: "print the result, or the error, as JSON"}
}

// serverFlags returns a command's own flags, and those of every command that sends requests.
func serverFlags(own ...cli.Flag) []cli.Flag {
	owner := &cli.StringFlag{Name: "owner", Usage: "`ACCOUNT` of a tenant, for -c or a user of the system account"}
	return slices.Concat(own, []cli.Flag{owner, jsonFlag()}, socketFlags(), connect.Flags())
}

// dial connects as the flags say. The caller closes the connection. It does not reconnect, because the server ties an
// upload and a running request to it.
func dial(ctx context.Context, cmd *cli.Command) (*client.Client, *nats.Conn, error) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // the request returns the error
	conn, err := open(ctx, cmd, nats.NoReconnect(), quiet)
	if err != nil {
		return nil, nil, err
	}
	if err := checkOwner(cmd); err != nil { // after the login, whose remedies fill in the flag
		conn.Close()
		return nil, nil, err
	}
	c := client.New(conn)
	if progress.Wanted(cmd) {
		c.Progress = func(status string) { fmt.Fprintf(cmd.Root().ErrWriter, "%s...\n", observe.Text(status)) }
	}
	return c, conn, nil
}

// GrantsFlag returns the flag --grants alone, and the function that reads it. That returns nil if it is not set.
func GrantsFlag(drivers host.Drivers) (cli.Flag, func(*cli.Command) (json.RawMessage, error)) {
	grants := newTransformOptions(drivers).lookup("grants")
	read := func(cmd *cli.Command) (json.RawMessage, error) {
		if !cmd.IsSet(grants.Name) {
			return nil, nil
		}
		members, err := parseMembers(cmd.StringSlice(grants.Name), grants.Table)
		if err != nil {
			return nil, usage.Errorf("--grants: %v", err)
		}
		return json.Marshal(members)
	}
	help := "`GRANTS` of a WASM module, such as log,state=1MB"
	return &cli.StringSliceFlag{Name: grants.Name, Usage: help}, read
}

// OptionFlags returns the flags for the options of a transform, and the function that reads them.
func OptionFlags(drivers host.Drivers) ([]cli.Flag, func(*cli.Command) (api.Options, error)) {
	options := newTransformOptions(drivers)
	return options.flags(), options.read
}
