package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
)

func restoreSnapshot(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers) error {
	others := []string{
		"from", "store", "replace", "keep-set-aside", "stream", "account", "socket", keyFileFlagName, clearTextFlagName,
	}
	if slices.ContainsFunc(others, cmd.IsSet) {
		return usage.Errorf("--snapshot applies to all stores as they are, and takes no other flag than -c and --here")
	}
	err := action(drivers, amends, announceSnapshot)(ctx, cmd) // it writes only to stores that exist
	if errors.Is(err, errNoData) {
		return fmt.Errorf("%w: put the snapshot in place first", err)
	}
	return err
}

// announceSnapshot ends the incarnations of all stores that belong to this server alone.
func announceSnapshot(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	if dir := s.plan.Dir(); dir != "" && stopped.IsAbsent(dir) {
		return s.noState()
	}
	ctx = storage.RequireExisting(ctx)
	for _, p := range s.plan.Stores {
		capabilities := p.Driver.Describe().Capabilities
		shared := capabilities&storage.Local == 0 && configured.Replicated(s.options)
		if shared || capabilities&storage.Persistent == 0 {
			continue
		}
		if err := s.workdir.CheckStores(p); err == nil && lacksFiles(&p) {
			return absent(&p)
		}
		if _, _, err := s.openStore(ctx, p.Name, false); err != nil {
			return err
		}
	}
	if err := s.openMetadata(ctx); err != nil {
		return fmt.Errorf("opening the cluster's metadata: %w", err)
	}
	if len(s.open) == 0 {
		return errors.New("the server has no store of its own: put the snapshot in place first")
	}
	for _, opened := range s.open {
		s.announce(opened.Name())
		if err := opened.EndIncarnation(ctx); err != nil {
			return fmt.Errorf("store %q: %w", opened.Name(), err)
		}
		fmt.Fprintf(cmd.Root().Writer, "marked store %s as restored\n", opened.Name())
	}
	return nil
}

// openMetadata opens the store of the cluster's metadata, if that has its own. It has no key, or that of another store.
func (s *storeSet) openMetadata(ctx context.Context) error {
	if storedir.LacksFileStore(stopped.MetadataDir(s.options)) {
		return nil
	}
	p, err := stopped.PlanMetadata(s.options, s.drivers)
	if err != nil {
		return err
	}
	opened, err := p.Open(ctx, s.log)
	for _, other := range s.plan.Stores {
		if errors.Is(err, store.ErrSealed) || errors.Is(err, seal.ErrKey) {
			p.Master = other.Master
			opened, err = p.Open(ctx, s.log)
		}
	}
	if err == nil {
		s.open = append(s.open, opened)
	}
	return err
}
