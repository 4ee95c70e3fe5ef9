package plugin

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/newmodule"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/snippet"
)

// moduleContract is the first argument of "trellis plugin new" for a module.
const moduleContract = "module"

// createModule is "trellis plugin new module".
func createModule(ctx context.Context, cmd *cli.Command, folder string) error {
	if language := cmd.String("lang"); language != "go" {
		return usage.Errorf("a module is written in Go, not in %q", language)
	}
	source := cmd.String("source")
	if source == "" {
		return usage.Errorf("a module is compiled with the source of Trellis: name a checkout with --source DIR")
	}
	syntax := snippet.NATS
	if cmd.Bool("toml") {
		syntax = snippet.TOML
	}
	p, err := newmodule.Write(ctx, folder, source, syntax)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.Root().Writer, "%s is a new module. To test, build and run it:\n   %s\n",
		p.Name, strings.Join(p.NextSteps(), "\n   "))
	return err
}
