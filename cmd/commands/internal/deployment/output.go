package deployment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// outcome is what a command prints: as text, or with --json as it is marshalled.
type outcome interface{ print(w io.Writer) error }

// activities holds what a command is doing while it is slow, by its name.
var activities = map[string]string{
	"deploy":   "sending the transform, and waiting until every server has compiled and started it",
	"rollback": "waiting until every server has compiled and started the earlier version",
	"push":     "uploading the module to the registry",
}

// printing makes an action that prints the outcome of run, and returns its error. With --json, standard output gets
// exactly one document, which has the member "error" after a failure.
func printing(run func(context.Context, *cli.Command) (outcome, error)) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		stop := progress.StartFor(cmd, cmp.Or(activities[cmd.Name], "waiting for the servers"))
		result, err := run(ctx, cmd)
		stop()
		err = adviseOnOwner(cmd, err)
		out := cmd.Root().Writer
		if result == nil && err != nil {
			result = change{Error: classify(err)}
		}
		if !cmd.Bool("json") {
			return errors.Join(err, result.print(out))
		}
		encoder := json.NewEncoder(out)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		return errors.Join(err, encoder.Encode(result))
	}
}

// classify gives an error of the command itself a code like those of the server.
func classify(err error) *api.Error {
	var known *api.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &known):
		return known
	case errors.Is(err, client.ErrDisabled):
		return &api.Error{Code: api.Forbidden, Description: err.Error()}
	case errors.As(err, new(*connect.Error)):
		return &api.Error{Code: api.Unavailable, Description: err.Error()}
	}
	return &api.Error{Code: api.Invalid, Description: err.Error()}
}

// change is the outcome of deploy, rollback and remove, and of any failure. Result and Error may each be nil.
type change struct {
	*api.Result
	Error *api.Error `json:"error,omitempty"`

	action api.Action
}

func newChange(action api.Action, result *api.Result, err error) (outcome, error) {
	return change{Result: result, Error: classify(err), action: action}, err
}

func (c change) print(w io.Writer) error {
	if c.Result == nil {
		return nil
	}
	if c.Shadow != nil {
		c.Shadow.Print(w)
	}
	if c.Error == nil {
		if _, err := fmt.Fprint(w, c.summary(), "\n", scope(c.Result)); err != nil {
			return err
		}
	}
	for _, line := range c.Warnings {
		if _, err := fmt.Fprintf(w, "warning: %s\n", observe.Text(line)); err != nil {
			return err
		}
	}
	if len(c.Offline) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, "Offline, and updated when they return: %s\n", observe.Text(strings.Join(c.Offline, ", ")))
	return err
}

func (c change) summary() string {
	name := qualified(c.Name, c.Owner)
	servers := terminal.Counted(len(c.Servers), "server") + ": " + observe.Text(strings.Join(c.Servers, ", "))
	switch {
	case c.Current == nil:
		return fmt.Sprintf("Removed %s from %s", name, servers)
	case c.DryRun && !c.Unchanged:
		return fmt.Sprintf("Dry run: nothing was deployed. %s %s would run on %s", name, describe(c.Current), servers)
	case c.Unchanged && c.action == api.Rollback:
		return fmt.Sprintf("Unchanged: %s was already rolled back automatically, and %s runs on %s\n"+
			"To go back further, run this command again, or give --to.", name, describe(c.Current), servers)
	case c.Restored:
		return fmt.Sprintf("Restored %s %s on %s", name, describe(c.Current), servers)
	case c.Unchanged:
		return fmt.Sprintf("Unchanged: %s %s already runs on %s", name, describe(c.Current), servers)
	case c.action == api.Rollback:
		return fmt.Sprintf("Rolled %s back to %s on %s", name, describe(c.Current), servers)
	}
	return fmt.Sprintf("Deployed %s %s on %s", name, describe(c.Current), servers)
}

// qualified returns a transform's name as the servers' status has it.
func qualified(name, owner string) string {
	if owner != "" {
		name = owner + "/" + name
	}
	return observe.Text(name)
}

func describe(v *api.Version) string {
	if v == nil {
		return "no version"
	}
	return fmt.Sprintf("version %d (%s)", v.Number, identity(v))
}

// shownDigits is how much of a digest the text output has. The JSON has all of it.
const shownDigits = 12

// identity returns the beginning of a version's digest, or its driver.
func identity(v *api.Version) string {
	if v.Kind == api.Driver {
		return "driver " + observe.Text(v.Driver)
	}
	text := observe.Text(v.Digest[:min(len(v.Digest), len(api.DigestPrefix)+shownDigits)])
	if v.Signed {
		text += ", signed"
	}
	return text
}
