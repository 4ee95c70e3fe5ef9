package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
)

// The implicit store cannot be taken out of the configuration, so a migration from or to it is a move: stale copies
// would come back as streams. The move's record names its phase. After an interruption, the command resumes it, and a
// starting server undoes an incomplete copy or finishes the rest.

// clusterIdentityKey is a document of the store that holds a server's part of the cluster's metadata.
var clusterIdentityKey = []byte("meta-identity")

// Move moves all logs and documents between the implicit store and another one. The caller has opened the catalogue,
// and neither store. transfer copies and verifies the data; it is not called if an earlier run has done that.
func (p *Plan) Move(
	ctx context.Context, log *slog.Logger, c *Catalogue, from, to string, transfer func(storage.Reader, *Store) error,
) (err error) {
	if p.dir == "" {
		return fmt.Errorf("store %q is in the store directory, and none is set: give --store_dir", Implicit)
	}
	earlier, err := readMoveRecord(p.dir)
	if err != nil {
		return err
	}
	m := &mover{plan: p.includeImplicit(), catalogue: c, log: log, record: &moveRecord{From: from, To: to}}
	if earlier != nil && (earlier.From != from || earlier.To != to) {
		return p.Settled()
	}
	defer func() { err = errors.Join(err, m.close(ctx)) }()
	if earlier != nil && earlier.Phase != copying {
		m.record = earlier
		return m.finish(ctx)
	}
	if err := m.prepare(ctx, earlier != nil); err != nil {
		return err
	}
	source, _ := m.from.Session()
	if err := transfer(withoutIdentity(source), m.to); err != nil {
		if ctx.Err() != nil {
			return err // the next run resumes
		}
		return errors.Join(err, m.undo(ctx))
	}
	target, _ := m.to.Session()
	if _, err := target.Close(flush.Request(ctx)); err != nil { // the record must not outlast the copy
		return err
	}
	if err := m.record.advance(p.dir, copied); err != nil {
		return err
	}
	return m.finish(ctx)
}

// recoverMove undoes or finishes an interrupted move, before a starting server opens any store.
func (p *Plan) recoverMove(ctx context.Context, log *slog.Logger, c *Catalogue) (err error) {
	r, err := readMoveRecord(p.dir)
	if r == nil {
		return err
	}
	m := &mover{plan: p.includeImplicit(), catalogue: c, log: log, record: r}
	log = log.With("from", r.From, "to", r.To)
	switch {
	case r.Phase != copying:
		log.Warn("Finishing an interrupted migration")
		err = m.finish(ctx)
	case m.plan.find(r.To) == nil:
		log.Warn("The target of an interrupted migration is not configured; delete its files before using it again")
		err = removeMoveRecord(p.dir)
	default:
		log.Warn("Undoing an interrupted migration; the streams stay in its source")
		if err = m.open(ctx); err == nil {
			err = m.undo(ctx)
		}
		if err != nil && r.From == Implicit {
			err = fmt.Errorf("%w (to start without store %q, take it out of the configuration)", err, r.To)
		}
	}
	if err = errors.Join(err, m.close(ctx)); err != nil {
		return fmt.Errorf("the interrupted migration from store %q to %q: %w", r.From, r.To, err)
	}
	return nil
}

// mover carries out the phases of a move.
type mover struct {
	plan      *Plan // includes the implicit store
	catalogue *Catalogue
	log       *slog.Logger
	record    *moveRecord
	from, to  *Store // nil while closed
}

// openStore opens a store unless *s is open.
func (m *mover) openStore(ctx context.Context, s **Store, name string) (err error) {
	switch planned := m.plan.find(name); {
	case *s != nil:
		return nil
	case planned == nil && name == Implicit && m.plan.adopter != "":
		return fmt.Errorf("the store in the store directory is configured as %q", m.plan.adopter)
	case planned == nil:
		return fmt.Errorf("there is no store %q in the configuration", name)
	case planned.shared:
		return fmt.Errorf("store %q is shared by a cluster: use `nats stream backup` and `restore`", name)
	case planned.Driver.Describe().Capabilities&storage.Persistent == 0:
		return fmt.Errorf("store %q is volatile and keeps nothing after this command", name)
	default:
		*s, err = planned.OpenListed(ctx, m.log, m.catalogue, false)
		if err != nil {
			return err
		}
		return (*s).Finished(ctx)
	}
}

func (m *mover) open(ctx context.Context) error {
	if err := m.openStore(ctx, &m.from, m.record.From); err != nil {
		return err
	}
	return m.openStore(ctx, &m.to, m.record.To)
}

func (m *mover) close(ctx context.Context) (err error) {
	for _, s := range []*Store{m.from, m.to} {
		if s != nil {
			_, closeErr := s.Close(context.WithoutCancel(ctx))
			err = errors.Join(err, closeErr)
		}
	}
	m.from = nil
	m.to = nil
	return err
}

// prepare opens the stores, checks that the move is possible, and records its start.
func (m *mover) prepare(ctx context.Context, resuming bool) error {
	r, dir := m.record, m.plan.dir
	if r.From == Implicit && !implicitExists(dir) && len(m.catalogue.In(Implicit)) == 0 {
		return fmt.Errorf("%w: there is no store %q in %s", errEmpty, Implicit, absolute(dir))
	}
	if err := m.openStore(ctx, &m.from, r.From); err != nil {
		return err
	}
	if err := m.checkSource(ctx); err != nil {
		return err
	}
	if err := m.open(ctx); err != nil {
		return err
	}
	if resuming {
		return nil
	}
	if err := m.to.deleteOldCopy(ctx); err != nil {
		return err
	}
	if err := m.checkTarget(ctx); err != nil {
		return err
	}
	if err := r.advance(dir, copying); err != nil {
		return err
	}
	return deleteFrom(ctx, m.to, m.from) // older copies, which a restore or an interrupted live move has left
}

func (m *mover) checkSource(ctx context.Context) error {
	if m.from.Successor() != "" {
		return m.from.oldCopyError()
	}
	if err := m.from.notEmpty(ctx); err != nil {
		return err
	}
	logs, err := m.from.allLogs(ctx)
	if err != nil {
		return err
	}
	for _, l := range logs {
		if where, listed := m.catalogue.Where(l.id); listed && where != m.from.name {
			return fmt.Errorf("store %q has a stale copy of log %v, which is in use in store %q",
				m.from.name, l.id, where)
		}
	}
	identity, err := m.from.documents(ctx, m.from.inner, clusterIdentityKey, keyAfter(clusterIdentityKey), 1)
	if len(identity) > 0 {
		return fmt.Errorf("store %q holds the cluster's metadata, which cannot move: replace the server", m.from.name)
	}
	return err
}

// checkTarget refuses a log that both stores have if the catalogue cannot tell which copy is in use.
func (m *mover) checkTarget(ctx context.Context) error {
	logs, held, err := m.listLogs(ctx)
	for _, l := range logs {
		if _, listed := m.catalogue.Where(l.id); !listed && held[l.id] {
			return fmt.Errorf("both stores have log %v, and the catalogue does not say which copy is in use", l.id)
		}
	}
	return err
}

// listLogs returns the logs of the source, and the set of those in the target.
func (m *mover) listLogs(ctx context.Context) (source []labeledLog, target map[storage.LogID]bool, err error) {
	held, err := m.to.allLogs(ctx)
	if err != nil {
		return nil, nil, err
	}
	target = make(map[storage.LogID]bool, len(held))
	for _, l := range held {
		target[l.id] = true
	}
	source, err = m.from.allLogs(ctx)
	return source, target, err
}

// undo deletes an incomplete copy.
func (m *mover) undo(ctx context.Context) error {
	if err := deleteFrom(ctx, m.to, m.from); err != nil {
		return fmt.Errorf("deleting the incomplete copy: %w", err)
	}
	return removeMoveRecord(m.plan.dir)
}

// finish switches to a complete copy, and empties the source.
func (m *mover) finish(ctx context.Context) error {
	r, dir := m.record, m.plan.dir
	if r.Phase == copied {
		if err := m.switchOver(ctx); err != nil {
			return err
		}
		if err := r.advance(dir, switched); err != nil {
			return err
		}
	}
	// After an interruption the target may be gone. Opening it compares its logs with the catalogue.
	if err := m.openStore(ctx, &m.to, r.To); err != nil {
		return fmt.Errorf("store %q keeps its data until the copy is found: %w", r.From, err)
	}
	if err := m.emptySource(ctx); err != nil {
		return fmt.Errorf("emptying store %q: %w", r.From, err)
	}
	return removeMoveRecord(dir)
}

func (m *mover) switchOver(ctx context.Context) error {
	if err := m.open(ctx); err != nil {
		return err
	}
	logs, held, err := m.listLogs(ctx)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(logs, func(l labeledLog) bool { return !held[l.id] }); i >= 0 {
		return fmt.Errorf("store %q has lost the copy of log %v: check its volume and settings", m.to.name, logs[i].id)
	}
	if err := m.from.passIncarnation(ctx, m.to); err != nil {
		return err
	}
	entries := m.catalogue.entries()
	var written uint64
	for _, l := range logs {
		label := entries[l.id].label
		if m.from.Sealed() != m.to.Sealed() {
			label = "" // the catalogue has hashes for a sealed store; the server fills them in
		}
		written, err = m.catalogue.writeEntry(l.id, m.to.name, label)
		if err != nil {
			return fmt.Errorf("writing the catalogue of logs: %w", err)
		}
	}
	for _, id := range m.catalogue.In(m.from.name) { // listed, but never created or already dropped
		if err := m.catalogue.Forget(id); err != nil {
			return err
		}
	}
	return errors.Join(m.catalogue.confirm(m.to.name, logs), m.catalogue.syncEntries(written))
}

func (m *mover) emptySource(ctx context.Context) error {
	if m.record.From == Implicit {
		if err := m.close(ctx); err != nil {
			return err
		}
		return removeImplicit(m.plan.dir)
	}
	if err := m.openStore(ctx, &m.from, m.record.From); err != nil {
		return err
	}
	if err := m.from.EndIncarnation(ctx); err != nil {
		return err
	}
	return deleteFrom(ctx, m.from, m.from)
}
