package store

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/storage"
)

// PrepareErasure returns the change that closes the implicit store and deletes its plain files, after its move to a
// sealed store. It returns nil without such a move, or if the store is needed. Internal use: only the server needs it.
func (s *Stores) PrepareErasure(users storeUsers) config.Change {
	plan, source := s.plan, s.Store(Implicit)
	if source == nil || source.Sealed() || plan.implicit == nil || plan.dir == "" {
		return nil
	}
	if target := plan.find(plan.moveTarget(Implicit)); target == nil || target.Master == nil {
		return nil
	}
	hasRole := len(s.rolesOf(Implicit)) > 0 || plan.localOf(Default) == Implicit
	if hasRole || users.Vacate(Implicit, false) != "" || s.catalogue.Stores()[Implicit] > 0 {
		return nil
	}
	return &change{stores: s, plan: plan.excludeImplicit(), users: users}
}

// eraseImplicit deletes the files of the implicit store once that is closed and empty, if the server has a sealed
// store. Its journal and spare files keep the plain text of the messages that have moved away.
func (s *Stores) eraseImplicit(ctx context.Context, catalogue *Catalogue) {
	plan := s.plan
	isSealed := func(p Planned) bool { return p.Master != nil }
	if plan.implicit == nil || plan.dir == "" || catalogue == nil || !slices.ContainsFunc(plan.Stores, isSealed) {
		return
	}
	isNeeded := s.Store(Implicit) != nil || catalogue.Stores()[Implicit] > 0 || plan.localOf(Default) == Implicit
	if isNeeded || len(catalogue.SetAside(Implicit)) > 0 || !implicitExists(plan.dir) {
		return
	}
	err := s.checkImplicitIsEmpty(ctx)
	if err == nil {
		err = removeImplicit(plan.dir)
	}
	switch {
	case err == nil:
		s.log.Info("Deleted the unencrypted files of the empty implicit store", "dir", absolute(plan.dir))
	case !errors.Is(err, ErrSealed):
		s.log.Warn("The unencrypted files of the implicit store remain", "dir", absolute(plan.dir), "error", err)
	}
}

func (s *Stores) checkImplicitIsEmpty(ctx context.Context) error {
	plain := *s.plan.implicit
	plain.Master = nil
	plain.fallback = nil
	opened, err := plain.open(storage.RequireExisting(ctx), s.clock, s.log, nil)
	if err != nil {
		return err
	}
	items, err := opened.contents(ctx)
	// The server's own notes, such as the deletions that a restore has listed, describe only data that has left.
	isData := func(i item) bool { return !strings.HasPrefix(i.document, "trellis.") }
	if err == nil && (slices.ContainsFunc(items, isData) || len(opened.Status().Damage) > 0) {
		err = errors.New("it is damaged, or has data that the catalogue does not list")
	}
	_, closing := opened.Close(ctx)
	return errors.Join(err, closing)
}
