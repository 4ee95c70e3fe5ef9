package configuration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/server/node"
	"github.com/trellismq/trellis/internal/server/standard"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
)

func checkCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "check",
		Usage:     "report all errors and warnings in a configuration file",
		ArgsUsage: "FILE",
		Description: `Prints errors and warnings to standard output with file, line and column, and exits with 0 ` +
			`only if there are none. It runs the checks of "trellis -t -c FILE" and those of a server start.
Like -t, it also warns on standard error of what is valid but probably not meant, such as a setting that can have no
effect. Those warnings do not change the exit code.

   trellis config check server.conf`,
		Flags: []cli.Flag{fileFlag()},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			file, err := fileOf(cmd)
			if err != nil {
				return err
			}
			registry, err := host.NewRegistry(drivers)
			if err != nil {
				return err
			}
			return check(cmd.Root().Writer, cmd.Root().ErrWriter, file, standard.ModulesFrom(ctx), registry)
		},
	}
}

// errInvalid is returned after the problems have been printed.
var errInvalid = errors.New("the configuration is not valid")

func check(out, errOut io.Writer, file string, modules node.Modules, registry *host.Registry) error {
	o, report, err := config.Load(file, os.LookupEnv)
	if err != nil {
		return err
	}
	if len(report.Errors) == 0 {
		failures, warnings := checkStartup(o, modules, registry)
		report.Errors = failures
		for _, line := range warnings {
			fmt.Fprintln(errOut, line)
		}
	}
	for _, group := range []struct {
		kind       string
		complaints []option.Complaint
	}{{"error", report.Errors}, {"warning", report.Warnings}} {
		for _, c := range inFileOrder(group.complaints) {
			fmt.Fprintln(out, complaint(c, group.kind))
		}
	}
	if !report.Clean() {
		return fmt.Errorf("%s: %w: %s, %s", file, errInvalid,
			terminal.Counted(len(report.Errors), "error"), terminal.Counted(len(report.Warnings), "warning"))
	}
	_, err = fmt.Fprintf(out, "%s is valid (%s)\n", file, o.Digest)
	return err
}

// checkStartup returns the reasons why a server would not start with options that parse without errors, and the
// warnings that "trellis -t" prints without failing.
func checkStartup(o *config.Options, modules node.Modules, registry *host.Registry) ([]option.Complaint, []string) {
	var all []option.Complaint
	if err := o.Validate(); err != nil {
		all = append(all, option.Complaint{Text: err.Error()})
	}
	var missing *node.MissingError
	if errors.As(modules.CheckFeatures(o), &missing) {
		for _, f := range missing.Features {
			text := fmt.Sprintf("option %q needs module %q, which this program was built without",
				f.Option, node.ModuleOf(f.Name))
			all = append(all, option.Complaint{Pos: f.Pos, Text: text})
		}
	}
	warnings, err := modules.CheckDrivers(o, registry)
	var invalid *option.InvalidError
	switch {
	case errors.As(err, &invalid):
		all = append(all, invalid.Report.Errors...)
	case err != nil:
		all = append(all, option.Complaint{Text: err.Error()})
	}
	return all, warnings
}

func inFileOrder(complaints []option.Complaint) []option.Complaint {
	complaints = slices.Clone(complaints)
	slices.SortStableFunc(complaints, func(a, b option.Complaint) int {
		return cmp.Or(
			strings.Compare(a.Pos.File, b.Pos.File),
			cmp.Compare(a.Pos.Line, b.Pos.Line),
			cmp.Compare(a.Pos.Column, b.Pos.Column))
	})
	return complaints
}

// complaint formats a problem as "position: kind: text", which editors can parse.
func complaint(c option.Complaint, kind string) string {
	if c.Pos.IsZero() {
		return kind + ": " + c.Text
	}
	return c.Pos.String() + ": " + kind + ": " + c.Text
}
