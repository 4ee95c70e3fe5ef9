package deployment

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
)

func removeCommand() *cli.Command {
	return &cli.Command{
		Name:      "remove",
		Usage:     "stop a deployed transform on all servers",
		ArgsUsage: "NAME",
		Description: `The history is kept, so "trellis plugin rollback" brings the transform back.
With --all in place of a name, the histories are deleted too, which cannot be undone.

   trellis plugin remove redact
   trellis plugin remove --owner c-ann --all`,
		Flags: serverFlags(&cli.BoolFlag{
			Name: "all", Usage: "remove all transforms of --owner, and delete their history",
		}),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Bool("all") {
				return printing(removeAll)(ctx, cmd)
			}
			return changeByName(api.Remove, (*client.Client).Remove)(ctx, cmd)
		},
	}
}

func removeAll(ctx context.Context, cmd *cli.Command) (outcome, error) {
	owner := cmd.String("owner")
	switch {
	case cmd.Args().Present():
		return nil, usage.Errorf("give either the name of a transform or --all")
	case cmd.Count("owner") > 1:
		return nil, usage.Errorf("--all takes one --owner: run the command once for each account")
	case owner == "":
		return nil, usage.Errorf("--all needs the account of a tenant, as in --owner c-ann")
	}
	c, conn, err := dial(ctx, cmd)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	removed, err := c.RemoveAll(ctx, owner)
	return removals{Owner: owner, Removed: append([]api.Result{}, removed...), Error: classify(err)}, err
}

// removals is the outcome of remove --all.
type removals struct {
	Owner   string       `json:"owner"`
	Removed []api.Result `json:"removed"`
	Error   *api.Error   `json:"error,omitempty"`
}

func (r removals) print(w io.Writer) (err error) {
	for i := range r.Removed {
		if err := (change{Result: &r.Removed[i], action: api.Remove}).print(w); err != nil {
			return err
		}
	}
	if len(r.Removed) > 0 {
		_, err = fmt.Fprintf(w, "Deleted the history of %s\n", terminal.Counted(len(r.Removed), "transform"))
	} else if r.Error == nil {
		_, err = fmt.Fprintf(w, "Account %q has no deployed transforms and no history\n", r.Owner)
	}
	return err
}
