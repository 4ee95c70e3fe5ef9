package configuration

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/option"
)

func docsCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "docs",
		Usage:     "explain one option, or all",
		ArgsUsage: "[OPTION]",
		Description: `OPTION is an option name, with or without its enclosing blocks; store and storage driver settings count too. Without OPTION the whole reference is printed as Markdown.

   trellis config docs max_payload
   trellis config docs storage.NAME.dsn
   trellis config docs cluster.authorization`,
		Action: func(_ context.Context, cmd *cli.Command) error {
			out := cmd.Root().Writer
			switch cmd.Args().Len() {
			case 0:
				return config.WriteReference(out, chapters(drivers))
			case 1:
				return explain(out, every(drivers), cmd.Args().First())
			}
			return usage.Errorf("only one option can be explained at a time")
		},
		ShellComplete: func(_ context.Context, cmd *cli.Command) {
			var paths []string
			for _, p := range every(drivers) {
				paths = append(paths, p.path)
			}
			slices.Sort(paths)
			fmt.Fprintln(cmd.Root().Writer, strings.Join(slices.Compact(paths), "\n"))
		},
	}
}

// chapters are about the settings of stores, those that all have and those of each driver, and
// about what can stand beside a plugin's artefact.
func chapters(drivers daemon.Drivers) []config.Chapter {
	const inStore = "storage.NAME"
	all := []config.Chapter{{Part: "Stores", Path: inStore, Table: store.HostTable(), Fixed: true}}
	for _, driver := range drivers.Storage {
		d := driver.Describe()
		all = append(all, config.Chapter{Part: "Stores", Path: inStore, Of: "driver " + d.Name, Table: d.Options, Fixed: true})
	}
	for _, runtime := range drivers.Runtimes {
		all = append(all, config.Chapter{Part: "Plugins", Path: "plugin." + runtime.Name(), Table: runtime.Options()})
	}
	return all
}

// every returns all options that there are.
func every(drivers daemon.Drivers) []place {
	all := placed(place{}, config.Table(), nil)
	for _, c := range chapters(drivers) {
		all = append(all, placed(place{path: c.Path + ".", of: c.Of, fixed: c.Fixed}, c.Table, nil)...)
	}
	return all
}

// place is an option where it stands.
type place struct {
	path   string // with the blocks around it
	of     string // the driver that knows it; empty: all do
	fixed  bool   // a reload refuses changes of what is around it
	option *option.Option
}

// placed returns the options of a table and of the tables in it, in their order. The block
// around them ends with a dot. Blocks that contain themselves end at the second time.
func placed(block place, table *option.Table, around []*option.Table) []place {
	var all []place
	around = append(around, table)
	for _, o := range table.Options() {
		if o.Doc == "" { // only there to be refused with a text of its own
			continue
		}
		p := block
		p.path, p.option = block.path+o.Name, o
		all = append(all, p)
		if o.Table != nil && !slices.Contains(around, o.Table) {
			p.path += "."
			all = append(all, placed(p, o.Table, around)...)
		}
	}
	return all
}

// explain prints what is known about the options of a name.
func explain(out io.Writer, every []place, name string) error {
	found := named(every, name)
	if len(found) == 0 {
		err := fmt.Sprintf("there is no option %q", name)
		if near := nearest(every, name); near != "" {
			err += fmt.Sprintf("; did you mean %q?", near)
		}
		return fmt.Errorf("%s", err)
	}
	for i, p := range found {
		if i > 0 {
			fmt.Fprintln(out)
		}
		p.explain(out)
	}
	return nil
}

// named returns the options with that path, or else those with that name anywhere.
func named(every []place, name string) []place {
	var exact, anywhere []place
	name = strings.ToLower(name)
	block, last := "", name
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		block, last = name[:i+1], name[i+1:]
	}
	for _, p := range every {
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

// nearest returns the name that is most like one that does not exist.
func nearest(every []place, name string) string {
	var candidates []*cli.Command
	for _, p := range every {
		candidates = append(candidates, &cli.Command{Name: p.path})
	}
	return cli.SuggestCommand(candidates, name)
}

func (p place) explain(out io.Writer) {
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

func (p place) reloadText() string {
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
