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
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/wasm"
)

func inspectCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "inspect",
		Usage:     "show a plugin's contract, settings, required grants and checksum",
		ArgsUsage: "FILE|DRIVER",
		Description: `FILE is a program or a WASM module. It is run only if it has no manifest.
DRIVER is the name of a built-in driver.

   trellis plugin inspect geo.wasm
   trellis plugin inspect postgres`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print the raw manifest, and the required grants"}},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() != 1 {
				return usage.Errorf("a program or module is required, or the name of a built-in driver")
			}
			name, out := cmd.Args().First(), cmd.Root().Writer
			builtIn, err := builtInManifest(drivers, name)
			switch {
			case err != nil:
				return err
			case builtIn != nil && cmd.Bool("json"):
				return printManifest(out, builtIn, nil)
			case builtIn != nil:
				fmt.Fprintf(out, "%s, built-in driver\n", name)
				describe(out, builtIn)
				return nil
			}
			defer progress.StartFor(cmd, "loading "+name)()
			h, err := openPluginFile(drivers, name, nil, slog.New(slog.DiscardHandler))
			if err != nil {
				return err
			}
			return h.inspect(ctx, out, cmd.Bool("json"))
		},
	}
}

func (h *pluginFile) inspect(ctx context.Context, out io.Writer, asJSON bool) error {
	read := h.manifest
	if h.runtime.Name() == wasmRuntime && !asJSON { // this also finds an invalid module
		read = func(ctx context.Context) (artefact.Manifest, error) { return wasm.Runtime{}.Describe(ctx, h.Artefact) }
	}
	m, err := read(ctx)
	if err != nil {
		return err
	}
	grants, err := h.missingGrants()
	if err != nil {
		return err
	}
	if asJSON {
		return printManifest(out, &m, grants)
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
	if h.runtime.Name() != scriptRuntime { // a script declares neither settings nor grants
		describe(out, &m)
		h.printGrants(out, grants)
	}
	return nil
}

// printManifest prints a manifest as JSON. Grants are added as the member required_grants, which its readers ignore.
func printManifest(out io.Writer, m *artefact.Manifest, grants guestgrant.Names) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if len(grants) > 0 {
		names, _ := json.Marshal(grants) // cannot fail for strings
		text = fmt.Appendf(text[:len(text)-len("}")], `,"required_grants":%s}`, names)
	}
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	return encoder.Encode(json.RawMessage(text))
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
	listOptions(rows, "", table)
	_ = rows.Flush() // a write error cannot be reported
}

// listOptions prints a row for each option, and for those within it.
func listOptions(rows io.Writer, prefix string, table *option.Table) {
	const maxDepth = 3 // a table may contain itself
	for _, o := range table.Options() {
		kind := string(o.Type)
		if o.Required {
			kind += ", required"
		}
		fmt.Fprintf(rows, "    %s%s\t%s\t%s\n", prefix, o.Name, kind, o.Doc)
		if o.Table != nil && strings.Count(prefix, ".") < maxDepth {
			listOptions(rows, prefix+o.Name+".", o.Table)
		}
	}
}

// printGrants prints the grants that the plugin needs, as each place takes them.
func (h *pluginFile) printGrants(out io.Writer, grants guestgrant.Names) {
	switch {
	case h.runtime.Name() == processRuntime:
		fmt.Fprintln(out, "\nruns with the privileges of the broker's user: a process is not sandboxed")
		return
	case len(grants) == 0:
		fmt.Fprintln(out, "\nneeds no grants to load")
	default:
		line := snippet.NATS.Format(snippet.Block(grantsKey, grants.Settings()...))
		fmt.Fprintf(out, "\nneeds the grants: %s\n  in a configuration: %s\n  in a command:       `%s`\n",
			strings.Join(grants, ", "), line, grants.Flag())
	}
	fmt.Fprintln(out, "if it uses host services, it also needs kv, counters, ask or publish, "+
		"which its file does not show")
}
