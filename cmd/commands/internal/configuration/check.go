package configuration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

func checkCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "check",
		Usage:     "report all errors and warnings in a configuration file",
		ArgsUsage: "FILE",
		Description: `Prints errors and warnings to standard output with file, line and column, and exits with 0 ` +
			`only if there are none. It runs the checks of "trellis -t -c FILE" and those of a server start.
It reads the files that drivers need, and opens WASM modules and scripts in their sandbox. It connects to nothing.
Like -t, it also warns on standard error of what is valid but probably not meant, such as a setting that can have no
effect. Those warnings do not change the exit code.

   trellis config check server.conf`,
		Flags: []cli.Flag{fileFlag(), &cli.BoolFlag{Name: "json", Usage: "print the result as JSON"}},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			file, err := fileOf(cmd)
			if err != nil {
				return err
			}
			registry, err := host.NewRegistry(drivers)
			if err != nil {
				return err
			}
			result, err := check(ctx, file, standard.ModulesFrom(ctx), registry)
			switch {
			case cmd.Bool("json"):
				return errors.Join(result.printJSON(cmd.Root().Writer), cmp.Or(err, result.err()))
			case err != nil:
				return err
			}
			return errors.Join(result.print(cmd.Root().Writer, cmd.Root().ErrWriter), result.err())
		},
	}
}

// checkResult is what the check has found in a file.
type checkResult struct {
	file, digest string
	report       *option.Report
	notes        []string // warnings that do not make the check fail
}

// check also returns the error for a file that cannot be read or parsed, which is then the only one of the result.
func check(ctx context.Context, file string, modules node.Modules, registry *host.Registry) (*checkResult, error) {
	o, report, err := config.Load(file, os.LookupEnv)
	if err != nil {
		return &checkResult{file: file, report: &option.Report{Errors: complaintsOf(err)}}, err
	}
	result := &checkResult{file: file, digest: o.Digest, report: report}
	if len(report.Errors) == 0 {
		report.Errors, result.notes = checkStartup(ctx, o, modules, registry)
	}
	return result, nil
}

// errInvalid is returned after the problems have been printed.
var errInvalid = errors.New("the configuration is not valid")

func (r *checkResult) err() error {
	if r.report.Clean() {
		return nil
	}
	return fmt.Errorf("%s: %w: %s, %s", r.file, errInvalid,
		terminal.Counted(len(r.report.Errors), "error"), terminal.Counted(len(r.report.Warnings), "warning"))
}

func (r *checkResult) print(out, errOut io.Writer) error {
	for _, line := range r.notes {
		fmt.Fprintln(errOut, line)
	}
	for _, c := range inFileOrder(r.report.Errors) {
		fmt.Fprintln(out, complaint(c, "error"))
	}
	for _, c := range inFileOrder(r.report.Warnings) {
		fmt.Fprintln(out, complaint(c, "warning"))
	}
	if !r.report.Clean() {
		return nil
	}
	_, err := fmt.Fprintf(out, "%s is valid (%s)\n", r.file, r.digest)
	return err
}

// problem is the JSON form of an error or a warning. It has no position if it applies to the whole configuration.
type problem struct {
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Column  *int   `json:"column,omitempty"` // the first line counts from 0
	Message string `json:"message"`
}

func problemsOf(complaints []option.Complaint) []problem {
	problems := []problem{}
	for _, c := range inFileOrder(complaints) {
		p := problem{File: c.Pos.File, Line: c.Pos.Line, Message: c.Text}
		if c.Pos.Line > 0 {
			p.Column = &c.Pos.Column
		}
		problems = append(problems, p)
	}
	return problems
}

func (r *checkResult) printJSON(out io.Writer) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(struct {
		File     string    `json:"file"`
		Valid    bool      `json:"valid"`
		Digest   string    `json:"digest,omitempty"`
		Errors   []problem `json:"errors"`
		Warnings []problem `json:"warnings"`
		Notes    []string  `json:"notes"`
	}{
		File: r.file, Valid: r.report.Clean(), Digest: r.digest, Errors: problemsOf(r.report.Errors),
		Warnings: problemsOf(r.report.Warnings), Notes: append([]string{}, r.notes...),
	})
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
