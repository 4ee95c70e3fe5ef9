package login

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
)

// operationsOf reads --publish and --subscribe.
func operationsOf(cmd *cli.Command) (operations []observe.Operation, err error) {
	for _, subject := range cmd.StringSlice("publish") {
		if err := auth.ValidatePublish(subject); err != nil {
			return nil, usage.Errorf("--publish: %v", err)
		}
		operations = append(operations, observe.Operation{Action: auth.Publish, Subject: subject})
	}
	for _, entry := range cmd.StringSlice("subscribe") {
		if err := auth.ValidateSubscribe(entry); err != nil {
			return nil, usage.Errorf("--subscribe: %v", err)
		}
		parts := append(strings.Fields(entry), "")
		operations = append(operations, observe.Operation{Action: auth.Subscribe, Subject: parts[0], Queue: parts[1]})
	}
	for _, o := range operations {
		if warning := configured.TopicWarning(o.Subject); warning != "" {
			fmt.Fprintln(cmd.Root().ErrWriter, "warning:", warning)
		}
	}
	return operations, nil
}

// firstRefusal returns an error unless all operations are allowed.
func firstRefusal(decisions []observe.Decision) error {
	for _, d := range decisions {
		if !d.Allowed {
			return fmt.Errorf("%s is %s", d.Operation, observe.Text(d.Answer))
		}
	}
	return nil
}
