package configuration

import (
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
)

// Command returns the command config. It knows the settings of the given drivers.
func Command(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "config",
		Usage: "check, show, convert, reload and explain configuration",
		Commands: []*cli.Command{
			checkCommand(drivers),
			showCommand(drivers),
			convertCommand(),
			reloadCommand(),
			docsCommand(drivers),
		},
	}
}

// fileOf returns the configuration file that the command line names.
func fileOf(cmd *cli.Command) (string, error) {
	if name := cmd.String("c"); name != "" && !cmd.Args().Present() {
		return name, nil
	}
	if cmd.Args().Len() != 1 || cmd.IsSet("c") {
		return "", usage.Errorf("exactly one configuration file is required")
	}
	return cmd.Args().First(), nil
}

func fileFlag() cli.Flag {
	return &cli.StringFlag{
		Name:      "c",
		Aliases:   []string{"config"},
		TakesFile: true,
		Usage:     "configuration `FILE`; the flag name may be omitted",
	}
}
