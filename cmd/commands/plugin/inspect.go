package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

func inspectCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "inspect",
		Usage:     "show a plugin's contract, settings, required grants and checksum",
		ArgsUsage: "FILE",
		Description: `FILE is a program or a WASM module. It is run only if it has no manifest.

   trellis plugin inspect geo.wasm`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print the raw manifest"}},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() != 1 {
				return usage.Errorf("a program or module is required")
			}
			defer progress.StartFor(cmd, "loading "+cmd.Args().First())()
			out := cmd.Root().Writer
			h, err := openPluginFile(drivers, cmd.Args().First(), nil, slog.New(slog.DiscardHandler))
			if err != nil {
				return err
			}
			m, err := h.manifest(ctx)
			if err != nil {
				return err
			}
			if cmd.Bool("json") {
				encoder := json.NewEncoder(out)
				encoder.SetIndent("", "  ")
				return encoder.Encode(m)
			}
			sum, err := h.Digest()
			if err != nil {
				return err
			}
			file, err := os.Stat(h.Location)
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "%s, %s, %d bytes\n%v\n", h.Name, h.kind(), file.Size(), sum)
			if m.Version != "" {
				fmt.Fprintf(out, "version %s\n", m.Version)
			}
			if h.runtime.Name() == scriptRuntime { // a script declares neither settings nor grants
				return nil
			}
			describe(out, &m)
			return h.printGrants(ctx, out)
		},
	}
}

func (h *pluginFile) kind() string {
	switch h.runtime.Name() {
	case wasmRuntime:
		return "WASM module"
	case scriptRuntime:
		return "script"
	}
	return "program"
}

// describe prints the descriptions of a plugin's drivers.
func describe(out io.Writer, m *artefact.Manifest) {
	if d := m.Auth; d != nil {
		heading(out, "auth", d.Name, d.Summary)
		settings(out, d.Options)
	}
	if d := m.Transform; d != nil {
		heading(out, "transform", d.Name, d.Summary)
		fmt.Fprintf(out, "  on %s; reads %s; writes %s; depends on %s\n",
			d.Hooks, orNothing(d.Reads.String()), orNothing(d.Writes.String()), d.Dependence)
		settings(out, d.Options)
	}
	if d := m.Storage; d != nil {
		heading(out, "storage", d.Name, d.Summary)
		settings(out, d.Options)
	}
}

func heading(out io.Writer, contract, name, summary string) {
	fmt.Fprintf(out, "\n%s %q: %s\n", contract, name, summary)
}

func orNothing(text string) string {
	if text == "" {
		return "nothing"
	}
	return strings.ReplaceAll(text, "+", ", ")
}

// settings lists the settings of a driver.
func settings(out io.Writer, table *option.Table) {
	list := table.Options()
	if len(list) == 0 {
		fmt.Fprintln(out, "  no settings")
		return
	}
	fmt.Fprintln(out, "  settings:")
	rows := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, o := range list {
		kind := string(o.Type)
		if o.Required {
			kind += ", required"
		}
		fmt.Fprintf(rows, "    %s\t%s\t%s\n", o.Name, kind, o.Doc)
	}
	_ = rows.Flush() // a write error cannot be reported
}

// printGrants prints what the plugin may do without any grant in a configuration.
func (h *pluginFile) printGrants(ctx context.Context, out io.Writer) error {
	if h.runtime.Name() == processRuntime {
		fmt.Fprintln(out, "\nruns with the privileges of the broker's user: a process is not sandboxed")
		return nil
	}
	p, err := h.load(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out)
	if len(p.Grants) == 0 {
		fmt.Fprintln(out, "needs no grants")
		return nil
	}
	for _, g := range p.Grants {
		how := "declared only"
		if g.Enforced {
			how = "enforced"
		}
		fmt.Fprintf(out, "may: %s (%s)\n", g.Name, how)
	}
	return nil
}
