package commands

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/accounts"
	"github.com/trellismq/trellis/cmd/commands/bench"
	"github.com/trellismq/trellis/cmd/commands/configuration"
	"github.com/trellismq/trellis/cmd/commands/internal/cluster"
	"github.com/trellismq/trellis/cmd/commands/internal/health"
	"github.com/trellismq/trellis/cmd/commands/internal/login"
	"github.com/trellismq/trellis/cmd/commands/internal/migrate"
	"github.com/trellismq/trellis/cmd/commands/message"
	"github.com/trellismq/trellis/cmd/commands/nkey"
	"github.com/trellismq/trellis/cmd/commands/passwd"
	"github.com/trellismq/trellis/cmd/commands/plugin"
	"github.com/trellismq/trellis/cmd/commands/store"
	"github.com/trellismq/trellis/cmd/commands/top"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
)

// tree returns all commands.
func tree(drivers daemon.Drivers) *cli.Command {
	root := &cli.Command{
		Name:  program,
		Usage: "a message broker that speaks the NATS protocols",
		Commands: []*cli.Command{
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
			store.Command(drivers),
			cluster.Command(),
			migrate.Command(),
			plugin.Command(drivers),
			health.Command(),
			version(drivers),
		},
		Flags:                           daemonFlags(),
		EnableShellCompletion:           true,
		ConfigureShellCompletionCommand: completion,
		ExitErrHandler:                  func(context.Context, *cli.Command, error) {},
	}
	settle(root)
	return root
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
		cmd.Action = blaming(cmd.Action)
	}
	for _, sub := range cmd.Commands {
		settle(sub)
	}
}

// showOwnHelp answers "COMMAND ARGUMENT --help", in which the library takes the argument for a subcommand.
func showOwnHelp(ctx context.Context, cmd *cli.Command, _ string) {
	_ = cli.ShowCommandHelp(ctx, cmd.Lineage()[1], cmd.Name) // fails only for a name that the parent lacks
}

// printUsage prints how the program is used: the daemon's flags, as the daemon does,
// and the commands.
func printUsage(w io.Writer, drivers daemon.Drivers) {
	daemon.Run(context.Background(), daemon.Process{Args: []string{"--help"}, Stdout: w, Stderr: w}, drivers)
	root := tree(drivers)
	fmt.Fprint(w, "\nCommands:\n")
	for _, cmd := range root.Commands {
		fmt.Fprintf(w, "    %-33s %s.\n", cmd.Name, cmd.Usage)
	}
	fmt.Fprintf(w, "    %-33s %s.\n", "completion", completionUsage)
	fmt.Fprintf(w, "\nRun \"%s help COMMAND\" for details.\n", root.Name)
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

func version(drivers daemon.Drivers) *cli.Command {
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
			daemon.Run(ctx, daemon.Process{
				Args:   []string{"--version"},
				Stdout: cmd.Root().Writer, Stderr: cmd.Root().ErrWriter,
			}, drivers)
			return nil
		},
	}
}
