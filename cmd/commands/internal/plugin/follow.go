package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host/observe"
)

const (
	// pollInterval is the pause between two requests for log lines or samples.
	pollInterval = 250 * time.Millisecond
	// followTimeout is how long a command that follows a plugin retries an unreachable server.
	followTimeout = 30 * time.Second
)

// errEnough ends follow without an error.
var errEnough = errors.New("enough")

// follow polls the cluster about the plugin that the argument names, and passes each response to show, until that
// returns an error or ctx ends. show may change the request. It warns once of each problem that it outlasts.
func follow(
	ctx context.Context, cmd *cli.Command, poll admin.Request[observe.Request, observe.Response],
	request *observe.Request, show func([]observe.Report) error,
) error {
	if cmd.Args().Len() != 1 {
		return usage.Errorf("exactly one plugin name is required")
	}
	request.Scope = observe.Cluster
	request.Name, request.Tenant = cmd.Args().First(), cmd.String("owner")
	session, err := connect.Open(ctx, cmd)
	if err != nil {
		return err
	}
	defer session.Close()
	var answered time.Time // zero before the first response
	var warned []string
	for {
		response, err := poll.Ask(ctx, session, *request)
		found := slices.ContainsFunc(response.Servers, func(r observe.Report) bool { return r.Found })
		warnings := response.Warnings()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && time.Since(answered) > followTimeout:
			return err
		case err != nil:
			warnings = []string{err.Error()}
		case !found && answered.IsZero():
			return notFound(ctx, cmd)
		case !found:
			warnings = append(warnings, fmt.Sprintf("no server runs %q any more", request.Name))
		}
		for _, warning := range warnings {
			if !slices.Contains(warned, warning) {
				fmt.Fprintf(cmd.Root().ErrWriter, "warning: %s\n", warning)
			}
		}
		warned = warnings
		if err == nil {
			answered = time.Now()
			err = show(response.Servers)
			if errors.Is(err, errEnough) {
				return nil
			}
			if err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pollInterval):
		}
	}
}

// timeLayout is the form of the times of log lines and samples.
const timeLayout = "2006-01-02T15:04:05.000Z07:00"
