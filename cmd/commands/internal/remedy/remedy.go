package remedy

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/shellword"
)

// maxCommands is how many alternatives ForEach prints.
const maxCommands = 5

// Command returns the command line with some words before its own. It leaves out the named flags, --yes, and the flags
// of a client, which may hold secrets.
func Command(cmd *cli.Command, added []string, without ...string) string {
	words := []string{cmd.FullName()}
	for _, word := range added {
		words = append(words, shellword.Quote(printable.Line(word)))
	}
	args := cmd.Lineage()[1].Args().Tail()
	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		flag := FlagNamed(cmd.Flags, name)
		_, takesValue := flag.(*cli.StringFlag)
		isLeftOut := name == "yes" || slices.Contains(without, name) || FlagNamed(connect.Flags(), name) != nil
		switch {
		case !isLeftOut || !strings.HasPrefix(args[i], "-"):
			words = append(words, shellword.Quote(args[i]))
		case takesValue && !hasValue:
			i++
		}
	}
	return strings.Join(words, " ")
}

// ForEach returns an indented line for each of the first values, with the command that gives it to a flag. Each line
// begins with a line break. For a user who has logged in as a client, a line has only the flag to add.
func ForEach(cmd *cli.Command, flag string, values []string) (lines string) {
	isClient := slices.ContainsFunc(connect.Flags(), func(f cli.Flag) bool { return cmd.IsSet(f.Names()[0]) })
	for _, value := range values[:min(len(values), maxCommands)] {
		if isClient {
			lines += "\n  add --" + flag + " " + shellword.Quote(printable.Line(value))
		} else {
			lines += "\n  " + Command(cmd, []string{"--" + flag, value}, flag)
		}
	}
	return lines
}

// FlagNamed returns the flag with a name or an alias, or nil.
func FlagNamed(flags []cli.Flag, name string) cli.Flag {
	for _, flag := range flags {
		if slices.Contains(flag.Names(), name) {
			return flag
		}
	}
	return nil
}
