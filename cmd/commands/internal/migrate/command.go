package migrate

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/migration/online"
)

// planTimeout is how long plan and sync wait for a stream without a leader before they list it as a problem.
const planTimeout = 3 * time.Second

const accountsHelp = `The user in a URL, or the credentials of a flag, selects the account. Repeat the flags to move ` +
	`several accounts together; one that is given once applies to all. Add a pair with users of the system accounts ` +
	`to make sure that no account is forgotten.`

// Command returns `trellis migrate`.
func Command() *cli.Command {
	yes := func(text string) cli.Flag { return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: text} }
	return &cli.Command{
		Name: "migrate", Usage: "move JetStream from a running nats-server or Trellis, or back to nats-server",
		Commands: []*cli.Command{
			subcommand("plan", "list what will move, and what cannot", "Changes nothing.", plan,
				&cli.BoolFlag{Name: "json", Usage: "print JSON"}),
			subcommand("sync", "copy continuously while the old side serves",
				"Runs until it is interrupted or a cutover takes over, and continues where an earlier one stopped. "+
					"The copies stay closed to clients.", sync,
				&cli.BoolFlag{Name: "once", Usage: "copy what is there now, and exit"}),
			subcommand("cutover", "close the old side, copy the rest, verify it, and open the new side",
				"Needs no earlier sync. If it fails before it opens the new side, it reopens the old one. If it is "+
					"killed, run it again or run rollback.", cutover, yes("do not ask"),
				&cli.DurationFlag{Name: "max-pause", Value: time.Minute,
					Usage: "reopen the old side if the copies are not complete this long after closing it"}),
			subcommand("rollback", "reopen the old side",
				"Also closes what a cutover has opened on the new side, if that can be reached. Messages that were "+
					"published there stay there.", rollback, yes("accepted for scripts; rollback never asks")),
			backCommand(),
		},
	}
}

type action func(context.Context, *cli.Command, *online.Migration) error

func subcommand(name, summary, description string, do action, flags ...cli.Flag) *cli.Command {
	return &cli.Command{
		Name: name, Usage: summary, Flags: slices.Concat(flags, optionFlags(), connectionFlags("Old side", "New side")),
		Description: description + " " + accountsHelp +
			"\n\n   trellis migrate " + name + " --from nats://app:secret@old:4222 --to nats://app:secret@new:4222",
		Action: func(ctx context.Context, cmd *cli.Command) error {
			return connected(cmd, func(pairs []online.Pair, options online.Options) error {
				m, err := online.New(ctx, pairs, options)
				if err != nil {
					return err
				}
				return do(ctx, cmd, m)
			})
		},
	}
}

func optionFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "exclude", Usage: "leave the `STREAM` on the old side; may be repeated"},
		&cli.StringSliceFlag{Name: "ignore",
			Usage: "accept the risk that a refusal describes for `NAME`; may be repeated"},
		&cli.IntFlag{Name: "replicas", HideDefault: true, Usage: "give every stream `N` replicas instead of its own"},
		&cli.BoolFlag{Name: "drop-placement", Usage: "leave out the clusters and tags that streams ask for"},
		&cli.DurationFlag{Name: "timeout", Value: 2 * time.Minute, Usage: "how long to wait for a server that fails"},
	}
}

// connected checks the flags, and calls do with the connections to both sides.
func connected(cmd *cli.Command, do func([]online.Pair, online.Options) error) error {
	root := cmd.Root()
	options := online.Options{
		Exclude: cmd.StringSlice("exclude"), Replicas: cmd.Int("replicas"), DropPlacement: cmd.Bool("drop-placement"),
		Timeout: cmd.Duration("timeout"), MaxPause: cmd.Duration("max-pause"), Ignore: cmd.StringSlice("ignore"),
		Report: func(line string) { fmt.Fprintln(root.Writer, line) },
		Warn:   func(line string) { fmt.Fprintln(root.ErrWriter, line) },
	}
	switch {
	case cmd.Args().Present():
		return usage.Errorf("unexpected argument: URLs follow --from and --to")
	case cmd.IsSet("replicas") && (options.Replicas < 1 || options.Replicas > 5):
		return usage.Errorf("--replicas must be from 1 to 5")
	case options.Timeout <= 0 || cmd.IsSet("max-pause") && options.MaxPause <= 0:
		return usage.Errorf("--timeout and --max-pause must be positive")
	}
	pairs, err := connectAll(cmd, options.Warn)
	defer closeAll(pairs)
	if err != nil {
		return err
	}
	return do(pairs, options)
}

func plan(ctx context.Context, cmd *cli.Command, m *online.Migration) error {
	p, err := m.Plan(ctx, planTimeout)
	if err != nil {
		return err
	}
	if cmd.Bool("json") {
		encoder := json.NewEncoder(cmd.Root().Writer)
		encoder.SetIndent("", "  ")
		return encoder.Encode(p)
	}
	return printPlan(cmd.Root().Writer, p)
}

func sync(ctx context.Context, cmd *cli.Command, m *online.Migration) error {
	p, err := m.Plan(ctx, planTimeout)
	if err != nil {
		return err
	}
	printFindings(cmd.Root().ErrWriter, p)
	if p.Lasting {
		return errBlocked
	}
	if cmd.Bool("once") {
		return m.SyncOnce(ctx)
	}
	return m.Sync(ctx)
}

var errBlocked = errors.New("nothing was changed: solve the problems above, or leave streams out with --exclude")

func cutover(ctx context.Context, cmd *cli.Command, m *online.Migration) error {
	p, err := m.Plan(ctx, cmd.Duration("timeout"))
	if err != nil {
		return err
	}
	if cmd.Bool("yes") {
		printFindings(cmd.Root().ErrWriter, p)
	} else if err := printPlan(cmd.Root().Writer, p); err != nil {
		return err
	}
	if len(p.Problems) > 0 {
		return errBlocked
	}
	if !cmd.Bool("yes") {
		if err := confirm(ctx, cmd); err != nil {
			return err
		}
	}
	return m.Cutover(ctx)
}

func confirm(ctx context.Context, cmd *cli.Command) error {
	fmt.Fprint(cmd.Root().ErrWriter, "Stop writes on the old side and open the new one? [y/N] ")
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(cmd.Root().Reader).ReadString('\n') // no answer is a refusal
		answers <- line
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case line := <-answers:
		if !strings.HasSuffix(line, "\n") {
			fmt.Fprintln(cmd.Root().ErrWriter)
		}
		if slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(line))) {
			return nil
		}
	}
	return errors.New("nothing was changed: answer yes, or use --yes")
}

func rollback(ctx context.Context, _ *cli.Command, m *online.Migration) error { return m.Rollback(ctx) }
