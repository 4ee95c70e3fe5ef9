package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/trellismq/trellis/internal/base/hostid"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
)

// incarnationKey is the document that holds a store's incarnation. Only a store that has served a cluster has it.
var incarnationKey = []byte("trellis.incarnation")

type incarnationDocument struct {
	ID uint64 `json:"id,string"`
	// OpenSince is set while a store that does not sync every write is open. It names the machine's boot, so the next
	// start can tell a killed process, which loses nothing, from a stopped machine.
	OpenSince string `json:"open_since,omitempty"`
}

// Incarnation returns a random number that changes whenever the store may have lost a completed write: if it is new or
// volatile, lost the end of a log, was restored or repaired, or was not synced when its machine stopped. The first call
// must precede all other writes.
func (s *Store) Incarnation(ctx context.Context) (uint64, error) {
	return s.incarnationAt(ctx, hostid.Boot())
}

func (s *Store) incarnationAt(ctx context.Context, boot string) (uint64, error) {
	s.incarnationMu.Lock()
	defer s.incarnationMu.Unlock()
	if s.incarnation.ID != 0 {
		return s.incarnation.ID, nil
	}
	stored, reason, err := s.checkIncarnation(ctx, boot)
	if err != nil {
		return 0, fmt.Errorf("store %q: reading its incarnation: %w", s.name, err)
	}
	next := incarnationDocument{ID: stored.ID}
	if reason != "" {
		s.log.Warn("The store may have lost writes, so its replicas rejoin as new members",
			"store", s.name, "reason", reason)
	}
	if reason != "" || next.ID == 0 {
		next.ID = rand.Uint64() | 1
	}
	if s.Status().Class != storage.SurvivesPower && s.persistent() {
		next.OpenSince = boot
	}
	if next != stored && s.persistent() {
		if err := s.putIncarnation(ctx, next); err != nil {
			return 0, fmt.Errorf("store %q: writing its incarnation: %w", s.name, err)
		}
	}
	s.recordIdentity(stored.ID, next.ID)
	s.incarnation = next
	return next.ID, nil
}

// checkIncarnation returns the stored incarnation, if any, and the reason why it has ended, if it has.
func (s *Store) checkIncarnation(ctx context.Context, boot string) (d incarnationDocument, reason string, err error) {
	list, err := s.documents(ctx, s.inner, incarnationKey, keyAfter(incarnationKey), 1)
	var damage *storage.DamageError
	switch {
	case errors.As(err, &damage), err == nil && len(list) > 0 && json.Unmarshal(list[0].Value, &d) != nil:
		return incarnationDocument{}, "a document is damaged", nil
	case err != nil || len(list) == 0:
		return d, "", err
	case d.OpenSince != "" && (d.OpenSince != boot || boot == hostid.UnknownBoot):
		return d, "it does not sync every write, and was not closed", nil
	}
	// Damage to known records is not a loss: it is reported when they are read, and repaired from a peer.
	lost := func(d storage.Damage) bool { return d.Acknowledged && d.Range == storage.Range{} }
	if slices.ContainsFunc(s.Status().Damage, lost) {
		return d, "it is damaged", nil
	}
	err = storage.EachLog(ctx, s.inner, func(l *storage.LogInfo) error {
		if l.Cut != nil && l.Cut.Acknowledged {
			reason = "the end of a log is missing"
		}
		return nil
	})
	return d, reason, err
}

func (s *Store) putIncarnation(ctx context.Context, d incarnationDocument) error {
	value, _ := json.Marshal(d) // numbers and strings always encode
	return s.writeSynced(ctx, storage.Op{
		Kind: storage.Put, Document: storage.Document{Key: incarnationKey, Value: value, Revision: 1},
	})
}

// EndIncarnation makes the next server that opens the store use a new incarnation. Any code that puts older data into a
// store, or discards data, must call it.
func (s *Store) EndIncarnation(ctx context.Context) error {
	list, err := s.documents(ctx, s.inner, incarnationKey, keyAfter(incarnationKey), 1)
	if err == nil && len(list) == 0 {
		return nil
	}
	return s.writeSynced(ctx, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: incarnationKey}})
}

// closeIncarnation records that everything is synced, so that the incarnation outlasts a restart of the machine.
func (s *Store) closeIncarnation(ctx context.Context) {
	s.incarnationMu.Lock()
	defer s.incarnationMu.Unlock()
	if s.incarnation.OpenSince == "" || s.Status().Counts.Reopened > 0 { // a reopened store may have lost writes
		return
	}
	s.incarnation.OpenSince = ""
	if err := s.putIncarnation(ctx, s.incarnation); err != nil {
		s.log.Warn("Cannot record that the store was closed", "store", s.name, "error", err)
	}
}

// writeSynced writes one batch in a session of its own, and flushes the store.
func (s *Store) writeSynced(ctx context.Context, ops ...storage.Op) error {
	session, opening := s.revealingSession()
	done := make(chan error, 1)
	batch := &storage.Batch{Epoch: opening.Epoch, Number: 1, Ops: ops}
	err := session.Submit(batch, func(err error) { done <- err })
	if _, closeErr := session.Close(flush.Request(ctx)); err != nil || closeErr != nil {
		return errors.Join(err, closeErr)
	}
	return <-done
}
