package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// Command returns `trellis cluster`.
func Command() *cli.Command {
	return &cli.Command{Name: "cluster", Usage: "administer a JetStream or streaming cluster",
		Commands: []*cli.Command{{
			Name:  "rescue",
			Usage: "restart the groups that have lost their majority for good",
			Description: "Finds the meta group and the streams that cannot elect a leader, and restarts each from " +
				"the most recent replica that is online. What only the missing servers had is lost, even if they " +
				"return. Make sure that they are stopped, not merely cut off. Without --yes it only prints the plan. " +
				connect.ServerHelp + `

   trellis cluster rescue -c server.conf --yes`,
			Flags: append(connect.ServerFlags(), &cli.BoolFlag{Name: "yes", Usage: "do it"},
				&cli.BoolFlag{Name: "streaming", Usage: "rescue the NATS Streaming cluster instead of JetStream"}),
			Action: rescue,
		}}}
}

func rescue(ctx context.Context, cmd *cli.Command) error {
	if cmd.Args().Present() {
		return usage.Errorf("unexpected argument %q", cmd.Args().First())
	}
	apply, out := cmd.Bool("yes"), cmd.Root().Writer
	request, name := streamhost.Rescue, jetStreamGroup
	if cmd.Bool("streaming") {
		request, name = streamhost.StreamingRescue, streamingGroup
	}
	groups, err := request.Ask(ctx, running.Server(cmd), streamhost.RescueRequest{Apply: apply})
	if err != nil {
		return err
	}
	if len(groups) == 0 {
		_, err := fmt.Fprintln(out, "Every group has a leader, or can elect one.")
		return err
	}
	switch failed, err := printGroups(out, groups, name); {
	case err != nil:
		return err
	case !apply:
		return errors.New("nothing was changed: use --yes to apply")
	case failed > 0:
		return fmt.Errorf("%d of %d groups were not rescued", failed, len(groups))
	}
	return nil
}

func jetStreamGroup(g meta.Rescue) string {
	if g.Stream == "" {
		return "meta group"
	}
	return fmt.Sprintf("%q", g.Account+" > "+g.Stream)
}

func streamingGroup(g meta.Rescue) string {
	if g.Stream == "" {
		return "registry"
	}
	return fmt.Sprintf("%q", g.Stream)
}

func printGroups(out io.Writer, groups []meta.Rescue, name func(meta.Rescue) string) (failed int, err error) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "GROUP\tFROM\tGIVEN UP\tRESULT")
	for _, g := range groups {
		result := "planned"
		switch {
		case g.Done:
			result = "rescued"
		case g.Error != "":
			result, failed = g.Error, failed+1
		case g.From == "":
			result = "no replica is online"
		}
		for _, warning := range g.Warnings {
			result += "; " + warning
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", name(g), g.From, strings.Join(g.Offline, ", "), result)
	}
	return failed, table.Flush()
}
