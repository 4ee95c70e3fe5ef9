package plugin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
)

func listCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "list",
		Usage: "list the compiled-in drivers, or those of a configuration",
		Description: `If the configuration's admin socket responds, the status of that server's plugins follows.

   trellis plugin list
   trellis plugin list -c server.conf
   trellis plugin list --socket admin.sock`,
		Flags: []cli.Flag{
			configFlag(),
			&cli.StringFlag{
				Name: "socket", TakesFile: true, Usage: "admin `SOCKET` of a running server whose plugins to list",
			},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Present() && cmd.String("socket") == "" && cmd.String("config") == "" {
				return usage.Errorf("unexpected argument %q; give a configuration with -c", cmd.Args().First())
			}
			if cmd.String("socket") != "" {
				return showStatus(ctx, cmd)
			}
			rows := tabwriter.NewWriter(cmd.Root().Writer, 0, 0, 2, ' ', 0)
			if file := cmd.String("config"); file != "" {
				o, err := load(file)
				if err != nil && isRunning(ctx, file) {
					fmt.Fprintf(cmd.Root().ErrWriter,
						"warning: the file cannot be read here, so only the server's plugins are listed: %v\n", err)
					return showStatus(ctx, cmd)
				}
				if err != nil {
					return err
				}
				if err := listConfigured(rows, drivers, o); err != nil {
					return err
				}
				if isRunning(ctx, file) {
					fmt.Fprintln(rows)
					return errors.Join(rows.Flush(), showStatus(ctx, cmd))
				}
			} else {
				listCompiledIn(rows, drivers)
			}
			return rows.Flush()
		},
	}
}

// isRunning reports whether the server of a configuration file accepts commands.
func isRunning(ctx context.Context, file string) bool {
	socket, err := configured.AdminSocket(ctx, file)
	return err == nil && admin.Socket(socket).Probe(ctx) == nil
}

func configFlag() cli.Flag {
	return &cli.StringFlag{Name: "config", Aliases: []string{"c"}, TakesFile: true, Usage: "configuration `FILE`"}
}

// load reads a configuration.
func load(file string) (*config.Options, error) {
	o, report, err := config.Load(file, os.LookupEnv)
	if err == nil {
		err = report.Err()
	}
	return o, err
}

func listCompiledIn(rows *tabwriter.Writer, drivers daemon.Drivers) {
	for _, driver := range drivers.Auth {
		d := driver.Describe()
		fmt.Fprintf(rows, "auth\t%s\t%s\n", d.Name, d.Summary)
	}
	for _, driver := range drivers.Transform {
		d := driver.Describe()
		fmt.Fprintf(rows, "transform\t%s\t%s\n", d.Name, d.Summary)
	}
	for _, driver := range drivers.Storage {
		d := driver.Describe()
		fmt.Fprintf(rows, "storage\t%s\t%s\n", d.Name, d.Summary)
	}
}

// listConfigured validates and lists the drivers of a configuration, without running any.
func listConfigured(rows *tabwriter.Writer, drivers daemon.Drivers, o *config.Options) error {
	registry, err := host.NewRegistry(drivers)
	if err != nil {
		return err
	}
	plan, err := store.NewPlan(o, host.Inspect(registry))
	if err != nil {
		return err
	}
	for _, a := range o.Auth {
		fmt.Fprintf(rows, "auth\t\t%s\n", placeText(&a.Place))
	}
	for _, t := range o.Transforms {
		fmt.Fprintf(rows, "transform\t%s\t%s\n", t.Name, placeText(&t.Place))
	}
	for _, s := range plan.Stores {
		fmt.Fprintf(rows, "storage\t%s\tdriver %s\n", s.Name, s.Driver.Describe().Name)
	}
	return nil
}

// placeText describes where a driver comes from: a runtime and location, or a compiled-in name.
func placeText(p *config.Place) string {
	if runtime, location := p.Artefact(); runtime != "" {
		return runtime + " " + location
	}
	return "driver " + p.Driver
}
