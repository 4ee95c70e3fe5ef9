package commands

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/sdk/option/suggest"
)

// flagHint returns the end of the error for a flag that a command lacks.
func flagHint(cmd *cli.Command, unknown string) string {
	names := flagNames(cmd)
	if near := suggest.Nearest(unknown, names...); near != "" {
		return "; did you mean -" + near + "?"
	}
	if slices.Contains(names, "c") && suggest.Nearest(unknown, "config") != "" { // the server has both spellings
		return "; did you mean -c?"
	}
	for _, sub := range cmd.Commands {
		if slices.Contains(flagNames(sub), unknown) {
			return fmt.Sprintf("; it belongs after a command, such as %q", sub.Name)
		}
	}
	return ""
}

func flagNames(cmd *cli.Command) (names []string) {
	for _, flag := range cmd.Flags {
		names = append(names, flag.Names()...)
	}
	return names
}

// commandHint returns what a word may mean that is no command of a group, or "".
func commandHint(group *cli.Command, word string) string {
	if group == group.Root() {
		if hint := programHint(group.Name, word); hint != "" {
			return hint
		}
	}
	var names, nested []string
	for _, cmd := range group.VisibleCommands() {
		names = append(names, cmd.Names()...)
		if cmd.Command(word) != nil {
			nested = append(nested, fmt.Sprintf("%q", cmd.Name+" "+word))
		}
	}
	if len(nested) > 0 {
		return "It is a subcommand: use " + strings.Join(nested, " or ") + "."
	}
	if near := suggest.Nearest(word, names...); near != "" {
		return fmt.Sprintf("Did you mean %q?", near)
	}
	return ""
}

// programHint returns the remedy for a first argument that other servers would take, or "".
func programHint(program, word string) string {
	switch {
	case slices.Contains([]string{"start", "run", "serve", "server", "daemon", "up"}, word):
		return fmt.Sprintf("The server starts without a command: %s -c FILE", program)
	case word == "stop":
		return fmt.Sprintf("To stop a server, run: %s --signal quit", program)
	case looksLikeFile(word):
		return fmt.Sprintf("To start a server with this configuration file, run: %s -c %q", program, word)
	case suggest.Nearest(word, "password") != "":
		return `Did you mean "passwd"?`
	}
	return ""
}

// looksLikeFile reports whether a word has the form of a path, which no command has, or names an existing file.
func looksLikeFile(word string) bool {
	info, err := os.Stat(word)
	return strings.ContainsAny(word, `./\`) || err == nil && info.Mode().IsRegular()
}
