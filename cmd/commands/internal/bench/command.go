package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

// Command returns the command bench with its three kinds of load.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "bench",
		Usage: "put load on a server and measure it",
		Commands: []*cli.Command{
			kind("pub", "publish as fast as the server accepts", pub,
				`With -subscribers the command also subscribes and reports latencies.

   trellis bench pub load.test -clients 4 -msgs 1M -size 128
   trellis bench pub load.test -subscribers 2 -csv result.csv`,
				sizeFlag(), &cli.IntFlag{
					Name: "subscribers", Usage: "add `N` subscriber connections, each receiving all messages",
				}),
			kind("sub", "receive what others publish", sub,
				`Each client waits for -msgs messages; the time counts from its first one.

   trellis bench sub load.test -msgs 1M`),
			kind("request", "send requests, one after the other on each connection", request,
				`The command replies to the requests itself, unless -responders is 0.

   trellis bench request load.echo -clients 8 -msgs 100k`,
				sizeFlag(),
				&cli.IntFlag{Name: "responders", Value: 1, Usage: "reply with a queue group of `N` connections"},
				&cli.DurationFlag{Name: "timeout", Value: 2 * time.Second, Usage: "wait this `TIME` for a reply"}),
		},
	}
}

func kind(
	name, about string, roles func(cmd *cli.Command, l load) []role, description string, flags ...cli.Flag,
) *cli.Command {
	flags = append([]cli.Flag{
		&cli.StringFlag{Name: "msgs", Value: "100k", Usage: "total `NUMBER` of messages (for sub: per client)"},
		&cli.IntFlag{Name: "clients", Value: 1, Usage: "use `N` connections"},
		&cli.StringFlag{
			Name:      "csv",
			TakesFile: true,
			Usage:     "write the result to `FILE` as well; - is standard output, without the table",
		},
		&cli.BoolFlag{Name: "no-progress", Usage: "hide the progress bar, which is shown only on a terminal"},
	}, flags...)
	return &cli.Command{
		Name: name, Usage: about, ArgsUsage: "SUBJECT", Description: description,
		Flags:  append(flags, connect.Flags()...),
		Action: func(ctx context.Context, cmd *cli.Command) error { return measure(ctx, cmd, roles) },
	}
}

func sizeFlag() cli.Flag {
	return &cli.StringFlag{Name: "size", Value: "128", Usage: "`BYTES` of a message; 1k is 1000, 1kb is 1024"}
}

// load holds the parameters of a run.
type load struct {
	subject string
	msgs    int
	clients int
	body    []byte
}

func loadOf(cmd *cli.Command) (load, error) {
	if cmd.Args().Len() != 1 || cmd.Args().First() == "" {
		return load{}, usage.Errorf("exactly one subject is required")
	}
	l := load{subject: cmd.Args().First(), clients: cmd.Int("clients")}
	msgs, err := number("msgs", cmd.String("msgs"), 1)
	if err != nil {
		return load{}, err
	}
	l.msgs = msgs
	if l.clients < 1 || l.clients > l.msgs {
		return load{}, usage.Errorf("-clients must be 1 to the number of messages")
	}
	if text := cmd.String("size"); text != "" {
		size, err := number("size", text, 0)
		if err != nil {
			return load{}, err
		}
		l.body = make([]byte, size)
	}
	return l, nil
}

// measure performs the run and prints its result, even if it was interrupted.
func measure(ctx context.Context, cmd *cli.Command, roles func(cmd *cli.Command, l load) []role) error {
	l, err := loadOf(cmd)
	if err != nil {
		return err
	}
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return err
	}
	bar := newProgress(cmd.Root().ErrWriter, !cmd.Bool("no-progress"))
	samples, failed := perform(ctx, dialer, roles(cmd, l), bar)
	bar.stop()
	if failed != nil && !slices.ContainsFunc(samples, func(s sample) bool { return s.messages > 0 }) {
		return failed
	}
	return errors.Join(failed, report(cmd, samples))
}

// report prints the table and writes the CSV file.
func report(cmd *cli.Command, samples []sample) error {
	out := cmd.Root().Writer
	name := cmd.String("csv")
	if name == "-" {
		return writeCSV(out, samples)
	}
	if err := printTable(out, samples); err != nil || name == "" {
		return err
	}
	file, err := os.Create(name)
	if err != nil {
		return err
	}
	if err := errors.Join(writeCSV(file, samples), file.Close()); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	return nil
}
