package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// streams opens all stores and calls do with the account's streams.
func (s *storeSet) streams(
	ctx context.Context, account string, in engine.Stores, target string, do func(*jetstream.UnservedAccount) error,
) error {
	_, readOnly := in.(readOnlyStores)
	if !readOnly && !s.mayGetStreams(account) {
		return s.notEnabled(account)
	}
	if err := s.openRest(ctx); err != nil {
		return err
	}
	options := engine.Options{Stores: in, Log: s.log, ReplicasAsStreams: readOnly}
	return jetstream.AtRest(ctx, s.options, options, account, target, do)
}

// exportStream writes a stream to a new folder, and removes the folder after a failure.
func (s *storeSet) exportStream(ctx context.Context, cmd *cli.Command, account, name string) error {
	dir := cmd.String("out")
	if dir == "" || dir == datafile.Standard {
		return usage.Errorf("stream %q needs a folder as --out; --log with --lines writes its messages as text", name)
	}
	if err := s.checkExportable(ctx, cmd, account, name); err != nil {
		return err
	}
	if err := stopped.AsInvoker(func() error { return os.Mkdir(dir, 0o700) }); err != nil {
		return err
	}
	var about *api.RestoreRequest
	stores := readOnlyStores{streamhost.NewStoreSet(s)}
	err := s.streams(ctx, account, stores, "", func(r *jetstream.UnservedAccount) error {
		return datafile.WriteFile(filepath.Join(dir, archiveFile), s.disks(), func(to *datafile.Output) (err error) {
			progress := newBar(cmd.Root().ErrWriter)
			defer progress.end()
			about, err = r.Export(ctx, name, to, progress.stream)
			return err
		})
	})
	if err == nil {
		err = datafile.WriteFile(filepath.Join(dir, aboutFile), nil,
			func(to *datafile.Output) error { return json.NewEncoder(to).Encode(about) })
	}
	if err == nil {
		err = stopped.AsInvoker(func() error { return fsync.Dir(filepath.Dir(filepath.Clean(dir))) })
	}
	if err != nil {
		removal := stopped.AsInvoker(func() error { return os.RemoveAll(dir) })
		return errors.Join(fmt.Errorf("stream %q: %w", name, err), removal)
	}
	printStream(cmd, "exported", about)
	return nil
}

// checkExportable names the other accounts with a stream of that name, and fails if only they have one.
func (s *storeSet) checkExportable(ctx context.Context, cmd *cli.Command, account, name string) error {
	stored, err := s.exportableStreams(ctx)
	if err != nil {
		return nil // the export reports what cannot be read, and may not need it
	}
	owners := stored.owners(name)
	switch {
	case len(stored[account]) == 0 && !s.mayGetStreams(account):
		return stored.adviseOnAccount(cmd, name, s.notEnabled(account))
	case len(owners) > 0 && !slices.Contains(owners, account):
		return stored.adviseOnAccount(cmd, name, fmt.Errorf("stream %q: stream not found in account %q", name, account))
	}
	announceAccount(cmd, account)
	others := slices.DeleteFunc(owners, func(owner string) bool { return owner == account })
	if len(others) > 0 && !cmd.IsSet("account") {
		fmt.Fprintf(s.notes, "not exported: the streams of that name in %s; choose one with --account\n",
			printable.List(others))
	}
	return nil
}

func printStream(cmd *cli.Command, done string, about *api.RestoreRequest) {
	fmt.Fprintf(cmd.Root().Writer, "%s stream %s: %s, %s\n", done, about.Config.Name,
		terminal.Counted(about.State.Messages, "message"), terminal.Counted(about.State.Consumers, "consumer"))
}
