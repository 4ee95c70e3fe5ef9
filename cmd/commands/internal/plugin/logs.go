package plugin

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/plugins/host/observe"
)

func logsCommand() *cli.Command {
	return &cli.Command{
		Name:      "logs",
		Usage:     "show the latest log lines of a plugin on every server",
		ArgsUsage: "NAME",
		Description: observeHelp + `

   trellis plugin logs -f redact`,
		Flags: observeFlags(
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "go on with new lines until interrupted"},
			&cli.BoolFlag{Name: "json", Usage: "print each line as JSON"},
		),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			request := &observe.Request{After: make(map[string]uint64)}
			return follow(ctx, cmd, observe.LogLines, request, func(reports []observe.Report) error {
				if err := printLines(cmd, newLines(cmd, reports, request.After)); err != nil || cmd.Bool("follow") {
					return err
				}
				return errEnough
			})
		},
	}
}

// newLines returns the lines of all servers in order of time, and advances the cursors.
func newLines(cmd *cli.Command, reports []observe.Report, cursors map[string]uint64) (lines []observe.LogLine) {
	for _, r := range reports {
		if r.Error != "" {
			continue
		}
		if _, following := cursors[r.ID]; following && r.Lost > 0 {
			fmt.Fprintf(cmd.Root().ErrWriter, "warning: server %s: missed %d lines\n", observe.Text(r.Server), r.Lost)
		}
		cursors[r.ID] = r.Cursor
		for _, line := range r.Lines {
			line.Server = r.Server
			lines = append(lines, line)
		}
	}
	slices.SortStableFunc(lines, func(a, b observe.LogLine) int { return a.Time.Compare(b.Time) })
	return lines
}

func printLines(cmd *cli.Command, lines []observe.LogLine) (err error) {
	for _, line := range lines {
		if cmd.Bool("json") {
			err = printJSON(cmd.Root().Writer, line)
		} else {
			_, err = fmt.Fprintln(cmd.Root().Writer, line.Time.Format(timeLayout), observe.Text(line.Server),
				observe.Text(line.Level), observe.Text(line.Text))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
