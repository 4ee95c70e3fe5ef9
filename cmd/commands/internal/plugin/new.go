package plugin

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/plugin/scaffold"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/abspath"
)

func newCommand() *cli.Command {
	return &cli.Command{
		Name:      "new",
		Usage:     "create a plugin or module project",
		ArgsUsage: "auth|storage|transform|module FOLDER",
		Description: `Creates the folder, whose name becomes the plugin's name.
It contains the source, a configuration, test cases and the SDK.
It builds offline once the language's toolchain is installed; only Python fetches gRPC at its first build.

   trellis plugin new transform --lang c geo
   cd geo && trellis plugin build && trellis plugin test && trellis -c geo.conf

A module is Go code that "trellis build" compiles into a server. It needs a checkout of Trellis.
Its name may have underscores, but no dashes.

   trellis plugin new module --source ../trellis greeter`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "lang", Value: "go", Usage: "`LANGUAGE`: " + strings.Join(scaffold.Languages(), ", "),
			},
			&cli.StringFlag{Name: "source", TakesFile: true, Usage: "for a module: the checkout of Trellis in `DIR`"},
			&cli.BoolFlag{Name: "toml", Usage: "write the configuration in TOML"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() != 2 {
				return usage.Errorf("a contract and a folder are required")
			}
			folder := cmd.Args().Get(1)
			if cmd.Args().First() == moduleContract {
				return createModule(ctx, cmd, folder)
			}
			if cmd.IsSet("source") {
				return usage.Errorf("--source is only for a module: a plugin's project contains its SDK")
			}
			if err := checkContract(cmd.Args().First()); err != nil {
				return err
			}
			absolute, err := abspath.Of(folder)
			if err != nil {
				return err
			}
			p := scaffold.Project{
				Name: filepath.Base(absolute), Contract: cmd.Args().First(), Language: cmd.String("lang"),
			}
			write := p.Write
			if cmd.Bool("toml") {
				write = p.WriteTOML
			}
			if err := write(folder); err != nil {
				return err
			}
			steps := "trellis plugin build && trellis plugin test"
			if p.Language == "assemblyscript" { // its compiler is a package of the project
				steps = "npm install && " + steps
			}
			_, err = fmt.Fprintf(cmd.Root().Writer,
				"%s is a new %s plugin in %s. Next:\n   cd %s && %s\n",
				p.Name, p.Contract, p.Language, folder, steps)
			return err
		},
	}
}

// checkContract returns an error that lists all that the command can create, unless the contract is among them.
func checkContract(contract string) error {
	known := append(scaffold.Contracts(), moduleContract)
	if !slices.Contains(known, contract) {
		return fmt.Errorf("unknown contract %q, want one of: %s", contract, strings.Join(known, ", "))
	}
	return nil
}
