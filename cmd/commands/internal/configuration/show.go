package configuration

import (
	"context"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
)

func showCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "show",
		Usage:     "show the effective configuration and the source of each value",
		ArgsUsage: "[FILE] [FLAGS OF THE SERVER]",
		Description: `Prints each option with its value and its source: a file position, a flag or the default. ` +
			`Secrets are redacted; variables and includes are resolved.

   trellis config show server.conf
   trellis config show -c server.conf -p 4333 -D`,
		SkipFlagParsing: true, // the flags are the daemon's
		Action: func(_ context.Context, cmd *cli.Command) error {
			args := cmd.Args().Slice()
			if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
				args = append([]string{"-c", args[0]}, args[1:]...)
			}
			line, err := config.ParseFlags(args)
			if err != nil {
				return usage.Errorf("%v", err)
			}
			if line.Help {
				return cli.ShowSubcommandHelp(cmd)
			}
			return show(cmd.Root().Writer, line, drivers)
		},
	}
}

func show(out io.Writer, line *config.CommandLine, drivers daemon.Drivers) error {
	registry, err := host.NewRegistry(drivers)
	if err != nil {
		return err
	}
	e := effective{tree: &option.Value{Kind: option.Map}, fromFile: config.Default(), options: config.Default()}
	if line.Config != "" {
		if err := e.load(line.Config); err != nil {
			return err
		}
	}
	if err := line.Overrides.Apply(e.options); err != nil {
		return err
	}
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range e.settings(lister{drivers: registry}) {
		fmt.Fprintf(t, "%s\t%s\t%s\n", s.path, s.value, s.from)
	}
	return t.Flush()
}

// effective is the configuration that a server would run with.
type effective struct {
	tree     *option.Value   // of the file, empty without one
	fromFile *config.Options // from the file alone
	options  *config.Options // with the flags applied
}

// load reads the options twice, because applying flags modifies them.
func (e *effective) load(file string) error {
	tree, err := config.Parse(file, os.LookupEnv)
	if err != nil {
		return err
	}
	var report *option.Report
	e.tree = tree
	e.fromFile, report = config.Read(file, tree)
	e.options, _ = config.Read(file, tree)
	return report.Err()
}

// settings lists the options that have a value, in the order of the option table.
func (e *effective) settings(l lister) []setting {
	flags := config.Diff(e.fromFile, e.options)
	implied := e.implied()
	e.options.Each(func(o *option.Option, value any) {
		field := lookUp(e.tree, o)
		flagged := slices.ContainsFunc(flags, func(d option.Difference) bool { return d.Path == o.Name })
		structured := field != nil &&
			(o.Table != nil || field.Value.Kind == option.Map || field.Value.Kind == option.List)
		switch from, known := implied[o.Name]; {
		case o.Doc == "":
		case structured && !flagged:
			l.value(o.Name, o, field.Value, field.Pos)
		case isEmpty(value) && field == nil:
		case flagged:
			l.add(o.Name, text(o, value), fromFlags)
		case field != nil:
			l.add(o.Name, text(o, value), field.Pos.String())
		case known:
			l.add(o.Name, text(o, value), from.String())
		case o.Table == nil:
			l.add(o.Name, text(o, value), fromDefault)
		}
	})
	return overridden(l.settings, flags)
}

// overridden applies the flags that change options inside blocks.
func overridden(settings []setting, flags []option.Difference) []setting {
	for _, d := range flags {
		if !strings.Contains(d.Path, ".") {
			continue
		}
		changed := setting{d.Path, text(d.Option, d.New), fromFlags}
		i := slices.IndexFunc(settings, func(s setting) bool { return s.path == d.Path })
		if i >= 0 {
			settings[i] = changed
		} else {
			settings = append(settings, changed)
		}
	}
	return settings
}

// implied returns the position of the field that indirectly sets each option, as listen sets host and port. It finds
// them by reading the file without each field in turn.
func (e *effective) implied() map[string]option.Position {
	from := make(map[string]option.Position)
	for i, field := range e.tree.Fields {
		without := *e.tree
		without.Fields = slices.Delete(slices.Clone(e.tree.Fields), i, i+1)
		other, _ := config.Read(field.Pos.File, &without)
		for _, d := range config.Diff(other, e.fromFile) {
			if _, known := from[d.Path]; !known {
				from[d.Path] = field.Pos
			}
		}
	}
	return from
}

// lookUp returns the field of the file that holds an option, or nil.
func lookUp(tree *option.Value, o *option.Option) *option.Field {
	for i, field := range tree.Fields {
		if slices.Contains(o.Names(), strings.ToLower(field.Key)) {
			return &tree.Fields[i]
		}
	}
	return nil
}

// text renders a parsed option value, without the secrets in URLs.
func text(o *option.Option, value any) string {
	return redactURLs(o.Show(value))
}

// isEmpty reports whether a value is an empty string, list or block.
func isEmpty(value any) bool {
	v := reflect.ValueOf(value)
	switch v.Kind() {
	case reflect.Invalid:
		return true
	case reflect.Slice, reflect.Map, reflect.String:
		return v.Len() == 0
	case reflect.Pointer, reflect.Struct:
		return v.IsZero()
	}
	return false
}
