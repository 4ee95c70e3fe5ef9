package top

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

// Command returns the command top.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "top",
		Usage: "watch a server live",
		Description: `Reads the monitoring port of a server (monitor_port, or the server's flag -m).

   trellis top -s 127.0.0.1 -m 8222
   trellis top -n 1 -sort subs     the connection with most subscriptions
   trellis top -o -                one snapshot as text

Keys: o sorts, n limits, s shows subscriptions, d looks up names, b shows plain bytes, ? helps, q quits.`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "s", Value: "localhost", Usage: "`HOST` of the server, or the whole URL of its monitoring",
			},
			&cli.IntFlag{Name: "m", Value: 8222, Usage: "monitoring `PORT`"},
			&cli.IntFlag{Name: "ms", HideDefault: true, Usage: "monitoring `PORT` for HTTPS, instead of -m"},
			&cli.IntFlag{Name: "n", Value: 1024, Usage: "ask for at most `N` connections"},
			&cli.IntFlag{Name: "d", Value: 1, Usage: "refresh every `SECONDS`"},
			&cli.StringFlag{
				Name: "sort", Value: "cid", Usage: "sort connections by `FIELD`: " + strings.Join(sorts, ", "),
			},
			&cli.IntFlag{Name: "r", HideDefault: true, Usage: "exit after `N` refreshes"},
			&cli.StringFlag{
				Name: "o", TakesFile: true, Usage: "write one snapshot to `FILE` and exit; - is standard output",
			},
			&cli.StringFlag{Name: "l", Usage: "put `DELIMITER` between the values of -o instead of aligning them"},
			&cli.BoolFlag{Name: "b", Usage: "show plain bytes and counts instead of K, M, G and T"},
			&cli.BoolFlag{
				Name:    "u",
				Aliases: []string{"display-subscriptions-column"},
				Usage:   "show subscriptions from the start",
			},
			&cli.BoolFlag{Name: "lookup", Usage: "look up the names of hosts"},
			&cli.StringFlag{Name: "cert", TakesFile: true, Usage: "PEM `FILE` of a client certificate, for -ms"},
			&cli.StringFlag{Name: "key", TakesFile: true, Usage: "PEM `FILE` of its private key"},
			&cli.StringFlag{
				Name: "cacert", TakesFile: true, Usage: "PEM `FILE` of the CAs for the server's certificate",
			},
			&cli.BoolFlag{Name: "k", Usage: "do not verify the server's certificate"},
			&cli.BoolFlag{Name: "version", Aliases: []string{"v"}, Hidden: true, Usage: "show the version"},
		},
		Action: run,
	}
}

// sorts lists the server's sort orders for open connections.
var sorts = []string{
	"cid", "start", "subs", "pending", "msgs_to", "msgs_from", "bytes_to", "bytes_from", "last", "idle", "uptime",
	"rtt",
}

func run(ctx context.Context, cmd *cli.Command) error {
	out := cmd.Root().Writer
	if cmd.Bool("version") {
		_, err := fmt.Fprintln(out, "nats-top trellis")
		return err
	}
	p, err := panelOf(cmd)
	if err != nil {
		return err
	}
	s, err := newSource(cmd)
	if err != nil {
		return err
	}
	interval := time.Duration(cmd.Int("d")) * time.Second
	switch file := cmd.String("o"); {
	case file == "-":
		return snapshotTo(ctx, out, s, p, cmd.String("l"))
	case file != "":
		return snapshotFile(ctx, file, s, p, cmd.String("l"))
	case terminal.Is(out) && terminal.Is(cmd.Root().Reader):
		return watch(ctx, cmd.Root().Reader.(*os.File), out, s, p, interval, cmd.Int("r"))
	}
	return stream(ctx, out, s, p, interval, cmd.Int("r"))
}

// panelOf returns the initial panel for the flags.
func panelOf(cmd *cli.Command) (*panel, error) {
	p := &panel{
		query: query{sort: cmd.String("sort"), limit: cmd.Int("n"), subscriptions: cmd.Bool("u")},
		view:  view{raw: cmd.Bool("b"), lookup: cmd.Bool("lookup"), names: make(map[string]string)},
	}
	switch {
	case !slices.Contains(sorts, p.query.sort):
		return nil, usage.Errorf("cannot sort by %q, only by %s", p.query.sort, strings.Join(sorts, ", "))
	case p.query.limit < 1:
		return nil, usage.Errorf("-n must be at least 1")
	case cmd.Int("d") < 1:
		return nil, usage.Errorf("-d must be at least 1 second")
	}
	return p, nil
}

func snapshotTo(ctx context.Context, out io.Writer, s *source, p *panel, delimiter string) error {
	snap, err := s.poll(ctx, p.query)
	if err != nil {
		return err
	}
	v := p.view
	v.delimiter = delimiter
	return v.write(out, snap, p.query)
}

func snapshotFile(ctx context.Context, name string, s *source, p *panel, delimiter string) error {
	var text strings.Builder
	if err := snapshotTo(ctx, &text, s, p, delimiter); err != nil {
		return err
	}
	return os.WriteFile(name, []byte(text.String()), 0o644)
}

// stream prints successive snapshots, for output that is not a terminal.
func stream(ctx context.Context, out io.Writer, s *source, p *panel, interval time.Duration, times int) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for n := 1; ; n++ {
		if err := snapshotTo(ctx, out, s, p, ""); err != nil {
			return err
		}
		if n == times {
			return nil
		}
		fmt.Fprintln(out)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}
