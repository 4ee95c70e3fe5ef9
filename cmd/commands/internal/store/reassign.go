package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

func reassignCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "reassign",
		Usage: "move the streams of one account into another, on a single server",
		Description: `Each stream keeps its store, its messages and its consumers, and nothing is copied. Run the ` +
			`command again after an interruption.

   trellis store reassign -c server.conf --from '$G' --to SHOP`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeDirFlag(),
			&cli.StringFlag{Name: "from", Required: true, OnlyOnce: true, Usage: "`ACCOUNT` that has the streams"},
			&cli.StringFlag{Name: "to", Required: true, OnlyOnce: true, Usage: "`ACCOUNT` that gets them"},
			&cli.StringSliceFlag{Name: "stream", Usage: "move only the stream `NAME`; can be repeated"},
			&cli.BoolFlag{Name: "replace-empty", Usage: "replace streams of --to that have never had a message"},
			&cli.BoolFlag{Name: "ignore-transforms", Usage: "go on although some transforms apply only to --from"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.String("from") == cmd.String("to") {
				return usage.Errorf("--from and --to name the same account")
			}
			err := action(drivers, changes, reassign)(ctx, cmd)
			if _, served := errors.AsType[*servedError](err); served {
				return fmt.Errorf("%w: stop it first", err)
			}
			return err
		},
	}
}

func reassign(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	from, to := cmd.String("from"), cmd.String("to")
	if configured.Replicated(s.options) {
		return errors.New("the server belongs to a cluster. " + configured.MoveInCluster)
	}
	if !s.mayGetStreams(to) {
		return s.notEnabled(to)
	}
	stored, err := s.storedStreams(ctx)
	if err != nil {
		return err
	}
	if len(stored[from]) == 0 {
		return fmt.Errorf("account %q has no streams%s", from, stored.otherAccounts())
	}
	chosen := slices.Clone(stored[from])
	// The streams of MQTT belong together, and no other stream depends on them.
	hasDevices := slices.ContainsFunc(stored[to], isOfMQTT) && slices.ContainsFunc(chosen, isOfMQTT)
	switch {
	case cmd.IsSet("stream"):
		chosen = slices.Compact(slices.Sorted(slices.Values(cmd.StringSlice("stream"))))
	case hasDevices:
		chosen = slices.DeleteFunc(chosen, isOfMQTT)
	}
	if !cmd.Bool("ignore-transforms") {
		if err := s.checkTransformsFollow(ctx, from, to); err != nil {
			return err
		}
	}
	r := jetstream.Reassignment{
		From: from, To: to, Streams: chosen, ReplaceEmpty: cmd.Bool("replace-empty"),
		Moved: func(about *api.RestoreRequest) { printStream(cmd, "moved", about) },
	}
	if err := r.Run(ctx, s.options, engine.Options{Stores: streamhost.NewStoreSet(s), Log: s.log}); err != nil {
		return err
	}
	fmt.Fprintf(cmd.Root().Writer, "moved %s from account %q to account %q\n",
		terminal.Counted(len(chosen), "stream"), from, to)
	left := slices.DeleteFunc(stored[from], func(name string) bool { return slices.Contains(chosen, name) })
	if len(left) > 0 {
		fmt.Fprintf(s.notes, "not moved, and so cut off from any moved stream that they copy from or into: %s\n",
			printable.List(left))
	}
	if hasDevices && !cmd.IsSet("stream") {
		return fmt.Errorf("account %q has MQTT sessions and retained messages of its own. To replace them, delete "+
			"its streams that begin with %s and run this again", to, mqttPrefix)
	}
	return nil
}

// mqttPrefix begins the names of the streams in which MQTT keeps its state.
const mqttPrefix = "$MQTT_"

func isOfMQTT(stream string) bool { return strings.HasPrefix(stream, mqttPrefix) }
