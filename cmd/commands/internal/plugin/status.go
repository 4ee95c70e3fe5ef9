package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// observeHelp says who may use the commands that observe a cluster.
const observeHelp = connect.ServerHelp + `
A user of an account that may deploy sees the transforms of that account.`

// observeFlags returns a command's own flags, and those of every command that observes a cluster.
func observeFlags(own ...cli.Flag) []cli.Flag {
	owner := &cli.StringFlag{Name: "owner", Usage: "`ACCOUNT` of a tenant, for a user of the system account"}
	return slices.Concat(own, []cli.Flag{owner}, connect.ServerFlags())
}

func statusCommand() *cli.Command {
	return &cli.Command{
		Name:      "status",
		Usage:     "show the plugins of every server, with version and digest",
		ArgsUsage: "[NAME]",
		Description: `Warns of a plugin that differs between the servers of the cluster.
TIME is the mean time that the running version of a transform takes for a message.
The table shortens long values; --json has them in full.
` + observeHelp + `

   trellis plugin status -c server.conf
   trellis plugin status --user admin --password ...`,
		Flags: observeFlags(&cli.BoolFlag{Name: "json", Usage: "print the servers' reports and the warnings as JSON"}),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() > 1 {
				return usage.Errorf("unexpected argument %q", cmd.Args().Get(1))
			}
			return showStatus(ctx, cmd)
		},
	}
}

// showStatus prints the plugins of a running cluster.
func showStatus(ctx context.Context, cmd *cli.Command) error {
	status, err := askStatus(ctx, cmd)
	if err != nil {
		return err
	}
	if name := cmd.Args().First(); name != "" && !keepOnly(status, name) {
		return noSuchPlugin(name)
	}
	if cmd.Bool("json") {
		return printJSON(cmd.Root().Writer, struct {
			*observe.Response
			Warnings []string `json:"warnings,omitempty"`
		}{status, status.Warnings()})
	}
	if err := printStatus(cmd.Root().Writer, status); err != nil {
		return err
	}
	for _, warning := range status.Warnings() {
		fmt.Fprintf(cmd.Root().ErrWriter, "warning: %s\n", warning)
	}
	return nil
}

func askStatus(ctx context.Context, cmd *cli.Command) (*observe.Response, error) {
	session, err := connect.Open(ctx, cmd)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	request := observe.Request{Scope: observe.Cluster, Tenant: cmd.String("owner")}
	response, err := admin.WithResponse[observe.Response](observe.Status).Ask(ctx, session, request)
	return &response, err
}

// keepOnly removes the plugins with other names, and reports whether any is left.
func keepOnly(status *observe.Response, name string) (found bool) {
	for i := range status.Servers {
		s := &status.Servers[i]
		s.Plugins = slices.DeleteFunc(s.Plugins, func(p observe.Plugin) bool {
			return p.Name != name && !strings.HasSuffix(p.Name, "/"+name)
		})
		found = found || len(s.Plugins) > 0
	}
	return found
}

func noSuchPlugin(name string) error {
	return fmt.Errorf(`no server has a plugin named %q; "trellis plugin status" lists them`, name)
}

// notFound is noSuchPlugin for a command that takes a tenant's transform only with its owner. It names the tenants.
func notFound(ctx context.Context, cmd *cli.Command) error {
	name := cmd.Args().First()
	if cmd.String("owner") != "" {
		return noSuchPlugin(name)
	}
	status, err := askStatus(ctx, cmd)
	if err != nil || !keepOnly(status, name) { // the tenants are only a hint
		return noSuchPlugin(name)
	}
	var tenants []string
	for _, s := range status.Servers {
		for _, p := range s.Plugins {
			tenants = append(tenants, p.Tenant)
		}
	}
	slices.Sort(tenants)
	tenants = slices.DeleteFunc(slices.Compact(tenants), func(tenant string) bool { return tenant == "" })
	if len(tenants) == 0 {
		return noSuchPlugin(name)
	}
	return fmt.Errorf("%w\nThese accounts have a transform of that name: %s%s", noSuchPlugin(name),
		printable.List(tenants), remedy.ForEach(cmd, "owner", tenants))
}

// printJSON prints a value as one line.
func printJSON(w io.Writer, value any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}
