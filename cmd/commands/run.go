package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
	// exitInterrupted is what shells report of a program that Ctrl-C ended.
	exitInterrupted = 130
)

// streams are the standard streams of a command.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// run runs the command that args name and returns the exit code.
func run(ctx context.Context, modules node.Modules, args []string, s streams) int {
	root := tree(modules)
	root.Reader = s.in
	root.Writer = s.out
	root.ErrWriter = s.err
	err := root.Run(standard.WithModules(ctx, modules), append([]string{root.Name}, normalize(root, args)...))
	var wrong *misuse
	var coded cli.ExitCoder
	switch {
	case err == nil:
		return exitOK
	case ctx.Err() != nil, errors.Is(err, terminal.ErrInterrupted):
		fmt.Fprintf(s.err, "%s: interrupted\n", root.Name)
		return exitInterrupted
	case errors.As(err, &wrong):
		fmt.Fprintf(s.err, "%s: %v\n", wrong.command, err)
		if wrong.hint != "" {
			fmt.Fprintln(s.err, wrong.hint)
		}
		fmt.Fprintf(s.err, "Run %q for usage.\n", wrong.command+" --help")
		if wrong.command == root.Name {
			return exitFailed // as nats-server answers a word that it does not know
		}
		return exitUsage
	case errors.As(err, &coded):
		if err.Error() != "" {
			fmt.Fprintf(s.err, "%s: %v\n", root.Name, err)
		}
		return coded.ExitCode()
	}
	fmt.Fprintf(s.err, "%s: %v\n", root.Name, strings.TrimSpace(err.Error()))
	return exitFailed
}

// normalize rewrites the arguments that the library would answer with a misleading error or the wrong help.
func normalize(root *cli.Command, args []string) []string {
	switch {
	case len(args) < 2 || args[len(args)-1] == completing:
		return args
	case isUnknown(root, args[0]): // its flags are not the mistake
		return args[:1]
	case lacksCommand(root.Command(args[0]), args[1]):
		return args[:2]
	case args[0] != "help":
		return args
	case isUnknown(root, args[1]):
		return args[1:2]
	}
	group := root.Command(args[1])
	switch {
	case len(args) < 3 || group == nil || len(group.Commands) == 0:
		return args
	case isUnknown(group, args[2]):
		return args[1:3]
	}
	return []string{args[1], "help", args[2]} // the library reads only one word after help
}

// lacksCommand reports whether a command, which may be nil, only groups others, and has none of that name.
func lacksCommand(group *cli.Command, word string) bool {
	return group != nil && len(group.Commands) > 0 && len(group.Flags) == 0 && isUnknown(group, word)
}

// isUnknown reports whether a word is neither a flag, nor a command of the group, nor one that the library adds.
func isUnknown(group *cli.Command, word string) bool {
	added := word == "help" || word == "h" || word == "completion"
	return !added && !strings.HasPrefix(word, "-") && group.Command(word) == nil
}

// misuse says which command was used in a wrong way.
type misuse struct {
	command string // with the names of those around it
	err     error
	hint    string // what may have been meant
}

func (e *misuse) Error() string { return e.err.Error() }
func (e *misuse) Unwrap() error { return e.err }

// blaming runs an action and notes the command when it was used in a wrong way.
func blaming(action cli.ActionFunc) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		err := action(ctx, cmd)
		if _, ok := errors.AsType[*usage.Error](err); ok {
			return &misuse{command: cmd.FullName(), err: err}
		}
		return err
	}
}

// parserDetail matches the names of Go's parsers in the error for a flag's value.
var parserDetail = regexp.MustCompile(`strconv\.\w+: parsing ".*": `)

// misused is the answer to flags and arguments that do not fit.
func misused(_ context.Context, cmd *cli.Command, err error, _ bool) error {
	text := strings.TrimSpace(err.Error())
	if unknown, found := strings.CutPrefix(text, "flag provided but not defined: -"); found {
		text = "unknown flag -" + unknown + flagHint(cmd, unknown)
	}
	text = parserDetail.ReplaceAllString(text, "")
	return &misuse{command: cmd.FullName(), err: errors.New(text)}
}

// chosen is what a command that only groups others does: it tells about them, or
// that there is none of that name.
func chosen(ctx context.Context, cmd *cli.Command) error {
	word := cmd.Args().First()
	if word == "" {
		return cli.ShowSubcommandHelp(cmd)
	}
	text := fmt.Sprintf("unrecognized command: %q", word)
	return &misuse{command: cmd.FullName(), err: errors.New(text), hint: commandHint(cmd, word)}
}
