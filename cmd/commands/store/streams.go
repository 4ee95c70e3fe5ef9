package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func accountFlag() cli.Flag {
	return &cli.StringFlag{Name: "account", Value: config.DefaultAccount, Usage: "`ACCOUNT` that the stream belongs to"}
}

// streams opens all stores and calls do with the account's streams.
func (s *storeSet) streams(
	ctx context.Context, account string, in engine.Stores, target string, do func(*jetstream.UnservedAccount) error,
) error {
	if !s.mayHaveAccount(account) {
		return fmt.Errorf("JetStream is not enabled for account %q", account)
	}
	if err := s.openRest(ctx); err != nil {
		return err
	}
	_, readOnly := in.(readOnlyStores)
	options := engine.Options{Stores: in, Log: s.log, ReplicasAsStreams: readOnly}
	return daemon.AtRest(ctx, s.options, options, account, target, do)
}

// mayHaveAccount reports false if the configuration lacks an account, and none of its authenticators defines any.
func (s *storeSet) mayHaveAccount(name string) bool {
	o := s.options
	isWritten := name == config.DefaultAccount || o.Account(name) != nil || o.AccountTemplate(name) != nil
	if isWritten || len(o.Auth) == 0 {
		return true
	}
	registry, err := host.NewRegistry(s.drivers)
	if err != nil {
		return false
	}
	chain, err := host.Inspect(registry).Plan(o)
	return err == nil && chain.ResolvesAccounts()
}

// exportStream writes a stream to a new folder, and removes the folder after a failure.
func (s *storeSet) exportStream(ctx context.Context, cmd *cli.Command, account, name string) error {
	dir := cmd.String("out")
	if dir == "" || dir == datafile.Standard {
		return usage.Errorf("stream %q needs a folder as --out; --log with --lines writes its messages as text", name)
	}
	if err := stopped.AsInvoker(func() error { return os.Mkdir(dir, 0o700) }); err != nil {
		return err
	}
	var about *api.RestoreRequest
	err := s.streams(ctx, account, readOnlyStores{daemon.Shelves(s)}, "", func(r *jetstream.UnservedAccount) error {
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

func printStream(cmd *cli.Command, done string, about *api.RestoreRequest) {
	fmt.Fprintf(cmd.Root().Writer, "%s stream %s: %s, %s\n", done, about.Config.Name,
		terminal.Counted(about.State.Messages, "message"), terminal.Counted(about.State.Consumers, "consumer"))
}
