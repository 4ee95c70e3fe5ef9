package deployment

import (
	"context"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
)

func rollbackCommand() *cli.Command {
	return &cli.Command{
		Name:      "rollback",
		Usage:     "return a deployed transform to an earlier version",
		ArgsUsage: "NAME",
		Description: `Restores the module and the options of the last version that differs from the current one,
on all servers. If the servers have just rolled back by themselves, the first rollback without --to changes nothing.

   trellis plugin rollback redact
   trellis plugin rollback --to 3 redact`,
		Flags: serverFlags(&cli.Uint64Flag{
			Name: "to", HideDefault: true, Usage: "`VERSION` in the history to return to",
		}),
		Action: changeByName(api.Rollback, (*client.Client).Rollback),
	}
}

// changeByName makes the action of a command whose only argument is the name of a transform.
func changeByName(
	action api.Action, send func(*client.Client, context.Context, api.Request) (*api.Result, error),
) cli.ActionFunc {
	return printing(func(ctx context.Context, cmd *cli.Command) (outcome, error) {
		if cmd.Args().Len() != 1 {
			return nil, usage.Errorf("the name of one transform is required")
		}
		request := api.Request{Name: cmd.Args().First(), Owner: cmd.String("owner"), To: cmd.Uint64("to")}
		if cmd.IsSet("to") && request.To == 0 {
			return nil, usage.Errorf("--to: versions count from 1")
		}
		c, conn, err := dial(ctx, cmd)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		result, err := send(c, ctx, request)
		return newChange(action, result, err)
	})
}
