package deployment

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
)

const optionCategory = "Options of the transform"

// notOptions are the rows that a request has outside its options, or that say where a server finds a plugin.
var notOptions = []string{"name", "driver", "wasm", "script", "process", "address", "sha256"}

// transformOptions are the options of a configured transform, with those of the sandboxed runtimes.
type transformOptions []*option.Option

func newTransformOptions(drivers host.Drivers) transformOptions {
	rows := slices.Clone(config.Table().Lookup("transforms").Table.Options())
	for _, runtime := range drivers.Runtimes {
		if kind := api.Kind(runtime.Name()); kind == api.WASM || kind == api.Script {
			rows = append(rows, runtime.Options().Options()...)
		}
	}
	var options transformOptions
	for _, row := range rows {
		switch known := options.lookup(row.Name); {
		case slices.Contains(notOptions, row.Name):
		case known == nil:
			copied := *row
			options = append(options, &copied)
		case known.Table != nil && row.Table != nil:
			known.Table = union(known.Table, row.Table)
		}
	}
	return options
}

// union returns the members of two blocks. Some grants belong to every transform, and others to a runtime.
func union(a, b *option.Table) *option.Table {
	var rows []option.Row
	for _, o := range a.Options() {
		rows = append(rows, o)
	}
	for _, o := range b.Options() {
		if a.Lookup(o.Name) == nil {
			rows = append(rows, o)
		}
	}
	return option.NewTable(rows...)
}

func (options transformOptions) lookup(name string) *option.Option {
	at := slices.IndexFunc(options, func(o *option.Option) bool { return o.Name == name })
	if at < 0 {
		return nil
	}
	return options[at]
}

func flagName(o *option.Option) string { return strings.ReplaceAll(o.Name, "_", "-") }

func isList(o *option.Option) bool {
	return o.Type == option.TypeTextOrList || o.Type == option.TypeTexts
}

// flags returns a flag for each option, and --unset.
func (options transformOptions) flags() []cli.Flag {
	var flags []cli.Flag
	for _, o := range options {
		flags = append(flags, optionFlag(o))
	}
	return append(flags, &cli.StringSliceFlag{Name: "unset", Category: optionCategory,
		Usage: "`OPTION` that an upgrade resets to its default, such as except or grants.clock"})
}

func optionFlag(o *option.Option) cli.Flag {
	name := flagName(o)
	var aliases []string
	if name != o.Name {
		aliases = []string{o.Name}
	}
	switch {
	case o.Table != nil:
		var members []string
		for _, member := range o.Table.Options() {
			members = append(members, member.Name)
		}
		return &cli.StringSliceFlag{Name: name, Aliases: aliases, Category: optionCategory,
			Usage: fmt.Sprintf("%s `MEMBERS` are NAME=VALUE pairs or JSON, of: %s", o.Doc, strings.Join(members, ", "))}
	case isList(o):
		return &cli.StringSliceFlag{Name: name, Aliases: aliases, Category: optionCategory, Usage: o.Doc}
	case o.Type == option.TypeSwitch:
		return &cli.BoolFlag{Name: name, Aliases: aliases, Category: optionCategory, Usage: o.Doc, HideDefault: true}
	case o.Name == configOption:
		return &cli.StringFlag{Name: name, Category: optionCategory, Usage: "Driver settings as `JSON`, or @FILE."}
	}
	return &cli.StringFlag{Name: name, Aliases: aliases, Category: optionCategory, Usage: o.Doc}
}

// read returns the options that the command line names.
func (options transformOptions) read(cmd *cli.Command) (api.Options, error) {
	values := map[string]any{}
	for _, o := range options {
		if !cmd.IsSet(flagName(o)) {
			continue
		}
		value, err := flagValue(cmd, o)
		if err != nil {
			return nil, usage.Errorf("--%s: %v", flagName(o), err)
		}
		values[o.Name] = value
	}
	names, err := parseList(cmd.StringSlice("unset"))
	if err != nil {
		return nil, usage.Errorf("--unset: %v", err)
	}
	for _, name := range names {
		if err := options.unset(values, strings.ReplaceAll(name, "-", "_")); err != nil {
			return nil, usage.Errorf("--unset: %v", err)
		}
	}
	encoded := api.Options{}
	for name, value := range values {
		encoded[name], err = json.Marshal(value)
		if err != nil {
			return nil, fmt.Errorf("encoding %s: %w", name, err)
		}
	}
	return encoded, nil
}

func flagValue(cmd *cli.Command, o *option.Option) (any, error) {
	name := flagName(o)
	switch {
	case o.Table != nil:
		return parseMembers(cmd.StringSlice(name), o.Table)
	case isList(o):
		return parseList(cmd.StringSlice(name))
	case o.Type == option.TypeSwitch:
		return cmd.Bool(name), nil
	case o.Name == configOption:
		return parseConfig(cmd.String(name))
	}
	return parseValue(cmd.String(name), o)
}

// unset puts a null in values, for an option or for OPTION.MEMBER.
func (options transformOptions) unset(values map[string]any, path string) error {
	name, member, nested := strings.Cut(path, ".")
	o := options.lookup(name)
	if o == nil || nested && (o.Table == nil || o.Table.Lookup(member) == nil) {
		return fmt.Errorf("there is no option %q", path)
	}
	if !nested {
		if values[name] != nil {
			return fmt.Errorf("%s is also set", path)
		}
		values[name] = nil
		return nil
	}
	if _, given := values[name]; !given {
		values[name] = members{}
	}
	block, _ := values[name].(members)
	if block[member] != nil {
		return fmt.Errorf("%s is also set", path)
	}
	if block != nil { // or else the whole block is unset
		block[member] = nil
	}
	return nil
}
