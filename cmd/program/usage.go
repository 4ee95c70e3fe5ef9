package program

import (
	"fmt"
	"io"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
)

// The column at which descriptions begin in the usage text, and its width.
const (
	usageColumn = 38
	usageWidth  = 110
)

// printUsage prints the output of --help: the commands, and then every flag with its description, by group.
func printUsage(w io.Writer, modules node.Modules, runsCommands bool) {
	fmt.Fprintf(w, "Usage: %s [flags]\n", name)
	if runsCommands && len(modules.Commands()) > 0 {
		fmt.Fprintf(w, "       %s COMMAND [arguments]\n", name)
		printCommands(w, commandsOf(modules, w))
	}
	printFlags(w, config.Flags(), modules)
	fmt.Fprint(w, `
A flag overrides the configuration file. -flag and --flag mean the same; a value follows
after a blank or "=". A flag without value takes true or false, too. The environment
variable `+configVariable+` names the configuration file when no flag does.
`)
}

func printFlags(w io.Writer, flags []*config.Flag, modules node.Modules) {
	group := ""
	for _, f := range flags {
		if f.Group != group {
			group = f.Group
			fmt.Fprintf(w, "\n%s:\n", group)
		}
		printFlag(w, f, modules)
	}
}

func printFlag(w io.Writer, f *config.Flag, modules node.Modules) {
	text := f.Doc
	if o := optionOf(f); o != nil && o.Default != nil && !isZero(o.Default) {
		text += fmt.Sprintf(" Default: %v.", o.Default)
	}
	if !isCompiledIn(f, modules) {
		text += " (Not built in.)"
	}
	line := fmt.Sprintf("%-*s", usageColumn-1, flagLabel(f))
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > usageWidth {
			fmt.Fprintln(w, line)
			line = strings.Repeat(" ", usageColumn-1)
		}
		line += " " + word
	}
	fmt.Fprintln(w, line)
}

// flagLabel is the names of a flag and the placeholder of its value.
func flagLabel(f *config.Flag) string {
	names := make([]string, len(f.Names))
	for i, n := range f.Names {
		dash := "--"
		if isShort(n) {
			dash = "-"
		}
		names[i] = dash + n
	}
	label := "    " + strings.Join(names, ", ")
	if f.Value != "" {
		label += " <" + f.Value + ">"
	}
	return label
}

// isShort reports whether a flag is an abbreviation, which people write with one
// dash.
func isShort(flag string) bool { return len(flag) <= 2 || strings.ToUpper(flag) == flag }

// optionOf returns the option of the file that the flag overrides, or nil.
func optionOf(f *config.Flag) *option.Option {
	table := config.Table()
	var o *option.Option
	for part := range strings.SplitSeq(f.Option, ".") {
		if table == nil {
			return nil
		}
		o = table.Lookup(part)
		if o == nil {
			return nil
		}
		table = o.Table
	}
	return o
}

// isCompiledIn reports whether the program has the feature that a flag configures.
func isCompiledIn(f *config.Flag, modules node.Modules) bool {
	block, _, _ := strings.Cut(f.Option, ".")
	o := config.Table().Lookup(block)
	return o == nil || modules.Implements(o.Feature)
}

func isZero(value any) bool {
	return value == "" || value == int64(0) || value == false
}
