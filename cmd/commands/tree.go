package commands

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/accounts"
	"github.com/trellismq/trellis/cmd/commands/internal/bench"
	"github.com/trellismq/trellis/cmd/commands/internal/build"
	"github.com/trellismq/trellis/cmd/commands/internal/cluster"
	"github.com/trellismq/trellis/cmd/commands/internal/configuration"
	"github.com/trellismq/trellis/cmd/commands/internal/doctor"
	"github.com/trellismq/trellis/cmd/commands/internal/health"
	"github.com/trellismq/trellis/cmd/commands/internal/login"
	"github.com/trellismq/trellis/cmd/commands/internal/message"
	"github.com/trellismq/trellis/cmd/commands/internal/migrate"
	"github.com/trellismq/trellis/cmd/commands/internal/nkey"
	"github.com/trellismq/trellis/cmd/commands/internal/passwd"
	"github.com/trellismq/trellis/cmd/commands/internal/plugin"
	"github.com/trellismq/trellis/cmd/commands/internal/store"
	"github.com/trellismq/trellis/cmd/commands/internal/top"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// tree returns all commands.
func tree(modules node.Modules) *cli.Command {
	root := &cli.Command{
		Name:                            programName,
		Usage:                           "a message broker that speaks the NATS protocols",
		Commands:                        append(ownCommands(modules), moduleCommands(modules)...),
		Flags:                           daemonFlags(),
		EnableShellCompletion:           true,
		ConfigureShellCompletionCommand: completion,
		ExitErrHandler:                  func(context.Context, *cli.Command, error) {},
	}
	settle(root)
	return root
}

func ownCommands(modules node.Modules) []*cli.Command {
	drivers := modules.Drivers()
	return []*cli.Command{
		configuration.Command(drivers),
		login.Command(drivers),
		passwd.Command(),
		nkey.Command(),
		message.Pub(),
		message.Sub(),
		message.Request(),
		bench.Command(),
		top.Command(),
		accounts.Command(),
		doctor.Command(drivers),
		store.Command(drivers),
		cluster.Command(),
		migrate.Command(),
		plugin.Command(drivers),
		build.Command(),
		health.Command(),
		version(modules),
	}
}

// moduleCommands returns the commands of the modules, which read their own arguments.
func moduleCommands(modules node.Modules) (commands []*cli.Command) {
	for _, c := range modules.Commands() {
		commands = append(commands, &cli.Command{
			Name: c.Name, Usage: c.Usage, SkipFlagParsing: true, HideHelp: true,
			Action: func(ctx context.Context, cmd *cli.Command) error { return c.Run(ctx, cmd.Args().Slice()) },
		})
	}
	return commands
}

// checkCommands refuses a module's command that a built-in one would hide.
func checkCommands(modules node.Modules) error {
	for _, c := range modules.Commands() {
		named := func(own *cli.Command) bool { return own.HasName(c.Name) }
		if c.Name == "help" || c.Name == "completion" || slices.ContainsFunc(ownCommands(modules), named) {
			return fmt.Errorf("a module has the command %q, which is built in", c.Name)
		}
	}
	return nil
}

// settle gives every command below cmd what all have in common.
func settle(cmd *cli.Command) {
	cmd.OnUsageError = misused
	cmd.DisableSliceFlagSeparator = true
	if len(cmd.Commands) > 0 {
		cmd.Action = chosen
	} else {
		cmd.HideHelpCommand = true
		cmd.CommandNotFound = showOwnHelp
	}
	if cmd.Action != nil {
		cmd.Action = blaming(suggestingFile(cmd.Action))
	}
	for _, sub := range cmd.Commands {
		settle(sub)
	}
}

// showOwnHelp answers "COMMAND ARGUMENT --help", in which the library takes the argument for a subcommand.
func showOwnHelp(ctx context.Context, cmd *cli.Command, _ string) {
	_ = cli.ShowCommandHelp(ctx, cmd.Lineage()[1], cmd.Name) // fails only for a name that the parent lacks
}

// printUsage prints how the program is used: the commands, and then the daemon's flags as the daemon prints them.
func printUsage(w io.Writer, modules node.Modules) {
	var builtIn []module.Module // without their commands, which the list below has
	for _, m := range modules.All() {
		builtIn = append(builtIn, module.Module{Name: m.Name, Features: m.Features})
	}
	var daemonHelp strings.Builder
	process := program.Process{Args: []string{"--help"}, Stdout: &daemonHelp, Stderr: w}
	program.Run(context.Background(), process, builtIn...)
	synopsis, flags, _ := strings.Cut(daemonHelp.String(), "\n")
	root := tree(modules)
	fmt.Fprintf(w, "%s\n       %s COMMAND [arguments]\n", synopsis, root.Name)
	fmt.Fprint(w, "\nCommands:\n")
	for _, cmd := range root.Commands {
		fmt.Fprintf(w, "    %-33s %s.\n", cmd.Name, cmd.Usage)
	}
	fmt.Fprintf(w, "    %-33s %s.\n", "completion", completionUsage)
	fmt.Fprintf(w, "\nRun \"%s help COMMAND\" for details. Without a command, it runs the server.\n", root.Name)
	fmt.Fprint(w, flags)
}

// daemonFlags are the flags of the daemon, for completion only: with a flag as its
// first argument the program is the daemon.
func daemonFlags() []cli.Flag {
	var flags []cli.Flag
	for _, f := range config.Flags() {
		longest := slices.MaxFunc(f.Names, func(a, b string) int { return len(a) - len(b) })
		if longest == "help" { // which the library brings
			continue
		}
		flags = append(flags, &cli.StringFlag{Name: longest, Usage: f.Doc, Local: true})
	}
	return flags
}

const completionUsage = "print a shell completion script"

// completion finishes the command that the library makes.
func completion(cmd *cli.Command) {
	cmd.Hidden = false
	cmd.Usage = completionUsage
	settle(cmd)
}

func version(modules node.Modules) *cli.Command {
	return &cli.Command{
		Name:  "version",
		Usage: "show the program and protocol versions",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "stored-format", Usage: "show only the number of the format in which data is stored"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Bool("stored-format") {
				_, err := fmt.Fprintln(cmd.Root().Writer, buildinfo.StoredFormat)
				return err
			}
			out := cmd.Root().Writer
			program.Run(ctx, program.Process{Args: []string{"--version"}, Stdout: out, Stderr: cmd.Root().ErrWriter})
			_, err := io.WriteString(out, modules.VersionLine())
			return err
		},
	}
}
