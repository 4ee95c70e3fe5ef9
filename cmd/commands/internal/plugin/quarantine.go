package plugin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host/observe"
)

func quarantineCommand() *cli.Command {
	return &cli.Command{
		Name:      "quarantine",
		Usage:     "show the last messages on which a transform failed, on every server",
		ArgsUsage: "NAME",
		Description: `Each is a line of JSON with the reason, the oldest first; header and payload are in base64.
` + observeHelp + `

   trellis plugin quarantine -c server.conf redact`,
		Flags: observeFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() != 1 {
				return usage.Errorf(nameRequired)
			}
			response, err := askQuarantine(ctx, cmd)
			if err != nil {
				return err
			}
			for _, warning := range response.QuarantineWarnings() {
				fmt.Fprintf(cmd.Root().ErrWriter, "warning: %s\n", warning)
			}
			return printQuarantine(ctx, cmd, response.Servers)
		},
	}
}

func askQuarantine(ctx context.Context, cmd *cli.Command) (*observe.Response, error) {
	session, err := connect.Open(ctx, cmd)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	request := observe.Request{Scope: observe.Cluster, Name: cmd.Args().First()}
	if owner := cmd.String("owner"); owner != "" { // as Tenant, it would limit the operator to the tenant's view
		request.Name = observe.TransformName(request.Name, owner)
	}
	response, err := admin.WithResponse[observe.Response](observe.Quarantine).Ask(ctx, session, request)
	return &response, err
}

// printQuarantine prints the messages of all servers in order of time.
func printQuarantine(ctx context.Context, cmd *cli.Command, reports []observe.Report) error {
	type line struct {
		observe.Quarantined
		Server string `json:"server,omitempty"`
	}
	var lines []line
	var servers []string
	withheld := 0
	for _, r := range reports {
		if r.Found {
			servers = append(servers, observe.Text(cmp.Or(r.Server, "the server")))
		}
		withheld += r.Withheld
		for _, q := range r.Quarantined {
			lines = append(lines, line{q, r.Server})
		}
	}
	if len(servers) == 0 {
		return notFound(ctx, cmd)
	}
	if len(lines)+withheld == 0 {
		fmt.Fprintf(cmd.Root().ErrWriter, "No message is quarantined on %s\n", strings.Join(servers, ", "))
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.Time.Compare(b.Time) })
	for _, l := range lines {
		if err := printJSON(cmd.Root().Writer, l); err != nil {
			return err
		}
	}
	return nil
}
