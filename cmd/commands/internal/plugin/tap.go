package plugin

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/host/observe"
)

func tapCommand() *cli.Command {
	return &cli.Command{
		Name:      "tap",
		Usage:     "show samples of a transform's input and output on every server",
		ArgsUsage: "NAME",
		Description: `Runs until it is interrupted. Headers and payloads are cut to 1 KiB.
` + observeHelp + `

   trellis plugin tap redact
   trellis plugin tap --count 5 --json redact`,
		Flags: observeFlags(
			&cli.IntFlag{Name: "rate", Value: observe.DefaultRate,
				Usage: fmt.Sprintf("at most `N` samples per second and server, up to %d", observe.MaxRate)},
			&cli.IntFlag{Name: "count", HideDefault: true, Usage: "end after `N` samples"},
			&cli.BoolFlag{Name: "json", Usage: "print samples as lines of JSON, with header and payload in base64"},
		),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if rate := cmd.Int("rate"); rate < 1 || rate > observe.MaxRate {
				return usage.Errorf("--rate must be from 1 to %d", observe.MaxRate)
			}
			if cmd.IsSet("count") && cmd.Int("count") < 1 {
				return usage.Errorf("--count must be positive")
			}
			request := &observe.Request{Tap: rand.Text(), Rate: cmd.Int("rate")}
			printer := tapPrinter{cmd: cmd}
			return follow(ctx, cmd, observe.Tap, request, printer.show)
		},
	}
}

// tapPrinter prints the responses of one tap.
type tapPrinter struct {
	cmd      *cli.Command
	servers  []string // those that are tapped
	printed  int
	withheld bool // the warning has been printed
}

func (p *tapPrinter) show(reports []observe.Report) error {
	var samples []observe.Sample
	var servers []string
	for _, r := range reports {
		if r.Found {
			servers = append(servers, observe.Text(r.Server))
		}
		if r.Withheld > 0 && !p.withheld {
			p.withheld = true
			fmt.Fprintln(p.cmd.Root().ErrWriter,
				"warning: samples are withheld where your permissions or the operator's transforms hide the messages")
		}
		for _, sample := range r.Samples {
			sample.Server = r.Server
			samples = append(samples, sample)
		}
	}
	if len(servers) > 0 && !slices.Equal(servers, p.servers) {
		fmt.Fprintf(p.cmd.Root().ErrWriter, "Tapping %s on %s\n", p.cmd.Args().First(), strings.Join(servers, ", "))
	}
	p.servers = servers
	slices.SortStableFunc(samples, func(a, b observe.Sample) int { return a.Time.Compare(b.Time) })
	for i := range samples {
		if err := p.print(&samples[i]); err != nil {
			return err
		}
		p.printed++
		if p.printed == p.cmd.Int("count") {
			return errEnough
		}
	}
	return nil
}

func (p *tapPrinter) print(s *observe.Sample) error {
	out := p.cmd.Root().Writer
	if p.cmd.Bool("json") {
		return printJSON(out, s)
	}
	_, err := fmt.Fprintf(out, "%s %s on %s in account %s: %s\n", s.Time.Format(timeLayout), observe.Text(s.Server),
		observe.Text(s.On), observe.Text(s.Account), observe.Text(s.Result.Verdict))
	s.Print(out)
	return err
}
