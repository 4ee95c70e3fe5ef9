package plugin

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/sdk/plugin"
)

func serveCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "serve",
		Usage:     "run a compiled-in driver as a plugin process",
		ArgsUsage: "auth/NAME|transform/NAME|storage/NAME [manifest|listen ...]",
		Description: `A broker runs this command when its configuration says so:

   auth: [ { process: trellis, args: [plugin, serve, auth/userpass], config: { ... } } ]

Run directly, it prints the manifest or serves remote brokers:

   trellis plugin serve auth/userpass manifest
   trellis plugin serve auth/userpass listen -address 0.0.0.0:4280 -cert p.pem -key p-key.pem -ca brokers.pem`,
		SkipFlagParsing: true, // the flags are the plugin's
		Action: func(_ context.Context, cmd *cli.Command) error {
			args := cmd.Args().Slice()
			if len(args) == 0 {
				return usage.Errorf("a driver is required: auth/NAME, transform/NAME or storage/NAME")
			}
			if args[0] == "-h" || args[0] == "--help" {
				return cli.ShowSubcommandHelp(cmd)
			}
			chosen, err := choose(drivers, args[0])
			if err != nil {
				return err
			}
			if code := plugin.Run(chosen, args[1:], cmd.Root().Writer, cmd.Root().ErrWriter); code != 0 {
				return cli.Exit("", code)
			}
			return nil
		},
	}
}

// choose finds a driver by its contract and name.
func choose(drivers daemon.Drivers, which string) (plugin.Drivers, error) {
	contract, name, _ := strings.Cut(which, "/")
	var known []string
	switch contract {
	case "auth":
		for _, driver := range drivers.Auth {
			known = append(known, driver.Describe().Name)
			if driver.Describe().Name == name {
				return plugin.Drivers{Auth: driver}, nil
			}
		}
	case "transform":
		for _, driver := range drivers.Transform {
			known = append(known, driver.Describe().Name)
			if driver.Describe().Name == name {
				return plugin.Drivers{Transform: driver}, nil
			}
		}
	case "storage":
		for _, driver := range drivers.Storage {
			known = append(known, driver.Describe().Name)
			if driver.Describe().Name == name {
				return plugin.Drivers{Storage: driver}, nil
			}
		}
	default:
		return plugin.Drivers{}, usage.Errorf("unknown contract %q, want auth, transform or storage", contract)
	}
	return plugin.Drivers{}, fmt.Errorf("there is no driver %s/%s, this program has: %s",
		contract, name, strings.Join(known, ", "))
}
