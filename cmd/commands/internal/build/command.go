package build

import (
	"context"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

// Command returns `trellis build`.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "build",
		Usage: "compile a server with the modules and drivers that you choose",
		Description: `Writes a main.go and a go.mod, compiles them with the go command, and checks the result.
Without -c, the program has the drivers and runtimes of trellis-core. GOOS and GOARCH choose another platform.

   trellis build -c server.conf -o broker
   trellis build --with jetstream --with example.com/line=../line -o broker

The names for --with:

` + describe(parts),
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "c", Aliases: []string{"config"}, TakesFile: true,
				Usage: "include what this configuration `FILE` needs",
			},
			&cli.StringSliceFlag{
				Name:  "with",
				Usage: "include a built-in `NAME`, or the module of the package IMPORT[@VERSION][=DIR]",
			},
			&cli.StringFlag{
				Name: "o", Aliases: []string{"output"}, TakesFile: true, Usage: "write the program to `FILE`",
			},
			&cli.StringFlag{
				Name: "source", TakesFile: true,
				Usage: "compile the checkout of Trellis in `DIR`, instead of downloading this version",
			},
			&cli.StringFlag{Name: "keep", TakesFile: true, Usage: "keep the generated project in `DIR`"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			b := builder{
				config: cmd.String("c"), with: cmd.StringSlice("with"), output: cmd.String("o"),
				source: cmd.String("source"), keep: cmd.String("keep"),
				out: cmd.Root().Writer, log: cmd.Root().ErrWriter,
			}
			if cmd.Args().Present() {
				return usage.Errorf("unexpected argument %q; each name needs its own --with", cmd.Args().First())
			}
			for _, name := range []string{"c", "source", "keep"} {
				if cmd.IsSet(name) && cmd.String(name) == "" {
					return usage.Errorf("the value of -%s is empty", name)
				}
			}
			return b.build(ctx)
		},
	}
}
