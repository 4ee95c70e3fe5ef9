package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// membership names a stopped server's place in its cluster. It can be given up although nothing waits.
const membership = "membership"

const membershipLoss = "this server's copy of the cluster's metadata, so that it starts as a new server"

func (s *stoppedServer) metadata() stopped.Files {
	return stopped.FileStore(stopped.MetadataDir(s.options))
}

func (s *stoppedServer) giveUpMembership(apply bool) (none doctor.Outcome, err error) {
	if dir := s.metadata().Dir; storedir.LacksFileStore(dir) {
		return none, fmt.Errorf("the server has no store for a cluster's metadata alone in %s", dir)
	}
	if apply {
		err = s.moveAway(s.metadata())
	}
	return doctor.Outcome{Name: membership, Loss: membershipLoss, Done: apply, Next: "Start the server."}, err
}

// examineMetadata checks that the store of the cluster's metadata can be opened. The server heals what is in it.
func (s *stoppedServer) examineMetadata(ctx context.Context) (diagnosis.Condition, remedy) {
	err := s.openMetadata(ctx)
	if _, damaged := errors.AsType[*storage.DamageError](err); !damaged {
		return diagnosis.Of(err), nil
	}
	return diagnosis.Wait("its start", "cannot be opened: "+err.Error(), startAdvice), nil
}

// openMetadata opens the store directly, because store.Stores would set a damaged one aside.
func (s *stoppedServer) openMetadata(ctx context.Context) error {
	p, err := stopped.PlanMetadata(s.options, s.drivers)
	if err != nil {
		return fmt.Errorf("was not checked: %w", err)
	}
	opened, err := p.Open(storage.RequireExisting(ctx), slog.New(slog.DiscardHandler))
	if errors.Is(err, store.ErrSealed) { // the driver has opened it
		return nil
	}
	if err != nil {
		return err
	}
	foreign := s.checkName(ctx, opened)
	_, err = opened.Close(ctx)
	return errors.Join(foreign, err)
}

// checkName fails if a store has the metadata of another server, since this one would then refuse to start.
func (s *stoppedServer) checkName(ctx context.Context, opened *store.Store) error {
	if s.options.Identity.Name == "" || !configured.Replicated(s.options) { // a flag may give the name
		return nil
	}
	session, _ := opened.Session()
	if err := meta.CheckName(ctx, session, s.options.Identity.Name); err != nil {
		return new(diagnosis.Wait("its own volume", err.Error(), "If volumes were mixed up, mount this server's own."))
	}
	return nil
}
