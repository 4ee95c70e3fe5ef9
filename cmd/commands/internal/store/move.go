package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/storemove"
)

const (
	// exitStillHeld is the exit code after a move that has succeeded, if the old store cannot be removed yet.
	exitStillHeld = 3
	// progressLineInterval is the time between two lines of progress, if there is no terminal for a bar.
	progressLineInterval = 5 * time.Second
)

const errMoveNotServed = admin.NotServedError("no response: connect through the admin socket, or as a user of the " +
	"system account; if you have, the server is still starting, or needs an upgrade")

func moveCommand() *cli.Command {
	return &cli.Command{
		Name:  "move",
		Usage: "move everything in a store to another one, while the server or cluster runs",
		Description: `Moves streams, MQTT state, NATS Streaming channels, deployments and the cluster's metadata, on ` +
			`one server at a time. No stream's configuration changes. Run it again to resume. It exits with 0 if ` +
			`every server confirms that the old store can be removed, and with 3 if the move is done but something ` +
			`else holds the store. With --account or --stream, it exits with 0 once those streams have moved. ` +
			connect.ServerHelp + `

   trellis store move -c server.conf --from main --to lite`,
		Flags: append(connect.ServerFlags(),
			&cli.StringFlag{Name: "from", Required: true, Usage: "`NAME` of the store to empty"},
			&cli.StringFlag{Name: "to", Required: true, Usage: "`NAME` of the store to move to"},
			&cli.StringFlag{Name: "account", Usage: "move only the streams of the account `NAME`"},
			&cli.StringFlag{Name: "stream", Usage: "move only the streams called `NAME`"},
			&cli.DurationFlag{
				Name: "wait", Value: storemove.DefaultWait, Usage: "how long to wait for a silent server",
			}),
		Action: moveStore,
	}
}

func moveStore(ctx context.Context, cmd *cli.Command) error {
	selection := storemove.Selection{
		From: cmd.String("from"), To: cmd.String("to"), Account: cmd.String("account"), Stream: cmd.String("stream"),
	}
	switch err := selection.Check(); {
	case cmd.Args().Present():
		return usage.Errorf("unexpected argument %q", cmd.Args().First())
	case err != nil:
		return usage.Errorf("%v", err)
	case cmd.IsSet("account") && selection.Account == "", cmd.IsSet("stream") && selection.Stream == "":
		return usage.Errorf("--account and --stream must not be empty")
	}
	session, err := connect.OpenOperator(ctx, cmd)
	if err != nil {
		return err
	}
	defer session.Close()
	display := &moveDisplay{out: cmd.Root().Writer, bar: newBar(cmd.Root().ErrWriter)}
	coordinator := storemove.Coordinator{
		Selection: selection, Wait: cmd.Duration("wait"), Say: display.say, Progress: display.progress,
		Ask: func(ctx context.Context, q storemove.Request) ([]storemove.Report, error) {
			reports, err := storemove.Move.Ask(ctx, session, q)
			if errors.Is(err, connect.ErrNotServed) {
				err = errMoveNotServed
			}
			return reports, err
		},
	}
	result, err := coordinator.Run(ctx)
	display.bar.end()
	if err != nil {
		return err
	}
	return printVerdict(display.out, selection, result)
}

// printVerdict prints whether a store can be removed, and returns the error with the matching exit code.
func printVerdict(out io.Writer, selection storemove.Selection, result storemove.Result) error {
	name := selection.From
	for _, failure := range result.Failures {
		fmt.Fprintln(out, "failed:", failure)
	}
	for _, line := range result.Staying {
		fmt.Fprintln(out, "stays:", line)
	}
	for _, note := range result.Notes {
		fmt.Fprintln(out, "note:", note)
	}
	switch {
	case len(result.Holders) > 0:
		fmt.Fprintf(out, "Do not remove store %q yet. It is still held by:\n", name)
	case name == store.Implicit:
		fmt.Fprintln(out, "The implicit store is empty on every server. Keep store_dir.")
		return nil
	default:
		fmt.Fprintf(out, "Store %q is empty on every server, and can be removed from the configuration.\n", name)
		return nil
	}
	for _, holder := range result.Holders {
		fmt.Fprintln(out, " ", holder)
	}
	switch {
	case result.Incomplete:
		return errors.New("the move is incomplete: run the command again to resume it")
	case selection.Narrowed() && len(result.Staying) == 0: // the rest of the store was not asked for
		return nil
	}
	return cli.Exit("", exitStillHeld)
}

// moveDisplay shows the steps of a move, and its progress as a bar or in lines.
type moveDisplay struct {
	out      io.Writer
	bar      *bar
	lastLine time.Time
}

func (d *moveDisplay) say(line string) {
	d.bar.end()
	d.lastLine = time.Now()
	fmt.Fprintln(d.out, line)
}

func (d *moveDisplay) progress(p storemove.Progress) {
	text := p.String()
	if d.bar.shown {
		fmt.Fprintf(d.bar.out, "\r%s  %s\x1b[K", terminal.Bar(float64(p.Copied)/float64(max(p.OfSize, 1))), text)
	} else if time.Since(d.lastLine) >= progressLineInterval {
		d.say(text)
	}
}
