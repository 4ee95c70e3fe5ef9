package configuration

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/standard"
)

func docsCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "docs",
		Usage:     "explain one option, or all",
		ArgsUsage: "[OPTION]",
		Description: `OPTION is an option name, with or without its enclosing blocks, or the name of a driver ` +
			`or a module. Without OPTION the whole reference is printed as Markdown.

   trellis config docs max_payload
   trellis config docs storage.NAME.dsn
   trellis config docs postgres
   trellis config docs cluster.authorization`,
		Action: func(ctx context.Context, cmd *cli.Command) error {
			out := cmd.Root().Writer
			switch cmd.Args().Len() {
			case 0:
				return config.WriteReference(out, chapters(drivers))
			case 1:
				return newManual(drivers, standard.ModulesFrom(ctx).All()).explain(out, cmd.Args().First())
			}
			return usage.Errorf("only one option can be explained at a time")
		},
		ShellComplete: func(ctx context.Context, cmd *cli.Command) {
			names := newManual(drivers, standard.ModulesFrom(ctx).All()).names()
			fmt.Fprintln(cmd.Root().Writer, strings.Join(names, "\n"))
		},
	}
}

// chapters returns the reference chapters for the common settings of stores, for each storage driver, and for each
// plugin runtime.
func chapters(drivers daemon.Drivers) []config.Chapter {
	const inStore = "storage.NAME"
	all := []config.Chapter{{Part: "Stores", Path: inStore, Table: store.HostTable(), Fixed: true}}
	for _, driver := range drivers.Storage {
		d := driver.Describe()
		all = append(all, config.Chapter{
			Part: "Stores", Path: inStore, Of: "driver " + d.Name, Table: d.Options, Fixed: true,
		})
	}
	for _, runtime := range drivers.Runtimes {
		all = append(all, config.Chapter{Part: "Plugins", Path: "plugin." + runtime.Name(), Table: runtime.Options()})
	}
	return all
}

// allOptions returns every option, including those of drivers and runtimes.
func allOptions(drivers daemon.Drivers) []optionPath {
	all := flatten(optionPath{}, config.Table(), nil)
	for _, c := range chapters(drivers) {
		all = append(all, flatten(optionPath{path: c.Path + ".", of: c.Of, fixed: c.Fixed}, c.Table, nil)...)
	}
	return all
}

// optionPath is an option with its position in the configuration.
type optionPath struct {
	path   string // including the enclosing blocks
	of     string // the driver that has the option; empty for all
	fixed  bool   // the enclosing block cannot be reloaded
	option *option.Option
}

// flatten returns the options of a table and its nested tables, in order. The path of block ends with a dot. A
// recursive block is expanded only once.
func flatten(block optionPath, table *option.Table, around []*option.Table) []optionPath {
	var all []optionPath
	around = append(around, table)
	for _, o := range table.Options() {
		if o.Doc == "" { // exists only to be refused with a specific error
			continue
		}
		p := block
		p.path, p.option = block.path+o.Name, o
		all = append(all, p)
		if o.Table != nil && !slices.Contains(around, o.Table) {
			p.path += "."
			all = append(all, flatten(p, o.Table, around)...)
		}
	}
	return all
}

// named returns the options with that path, or else those with that name anywhere.
func named(all []optionPath, name string) []optionPath {
	var exact, anywhere []optionPath
	name = strings.ToLower(name)
	block, last := "", name
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		block, last = name[:i+1], name[i+1:]
	}
	for _, p := range all {
		if !slices.Contains(p.option.Names(), last) {
			continue
		}
		around := strings.ToLower(strings.TrimSuffix(p.path, p.option.Name))
		switch {
		case around == block:
			exact = append(exact, p)
		case strings.HasSuffix(around, "."+block) || block == "":
			anywhere = append(anywhere, p)
		}
	}
	if len(exact) > 0 {
		return exact
	}
	return anywhere
}

func (p optionPath) explain(out io.Writer) {
	o := p.option
	fmt.Fprintf(out, "%s\n    %s\n", p.path, o.Doc)
	row := func(heading, text string) {
		if text != "" {
			fmt.Fprintf(out, "    %-10s%s\n", heading, text)
		}
	}
	kind := string(o.Type)
	if o.Unit != "" && o.Type != option.TypeSize {
		kind += " (" + o.Unit + ")"
	}
	if o.Required {
		kind += ", required"
	}
	row("type:", kind)
	row("default:", defaultText(o))
	row("reload:", p.reloadText())
	row("of:", p.of)
	row("also:", strings.Join(o.Aliases, ", "))
	row("flags:", strings.Join(flagsOf(p.path), ", "))
	if o.Secret {
		row("secret:", "never printed")
	}
	row("warning:", o.Deprecated)
	if o.Table != nil {
		var names []string
		for _, inner := range o.Table.Options() {
			if inner.Doc != "" {
				names = append(names, inner.Name)
			}
		}
		row("options:", strings.Join(names, ", "))
	}
}

func defaultText(o *option.Option) string {
	v := reflect.ValueOf(o.Default)
	if !v.IsValid() || v.IsZero() || o.Table != nil {
		return ""
	}
	return o.Show(o.Default)
}

func (p optionPath) reloadText() string {
	switch o := p.option; {
	case o.Reload.Always:
		return "yes"
	case p.fixed || o.Reload.Refused != "":
		return "no, it needs a restart"
	case o.Table != nil:
		return "see its options"
	}
	return "yes"
}

// flagsOf returns the flags that override the option of that path.
func flagsOf(path string) []string {
	var names []string
	for _, f := range config.Flags() {
		if f.Option != path {
			continue
		}
		for _, name := range f.Names {
			names = append(names, "-"+name)
		}
	}
	return names
}
