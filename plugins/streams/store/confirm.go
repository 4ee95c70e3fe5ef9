package store

import (
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// logState says whether a listed log is known to exist. The catalogue lists a log from before its creation until after
// its drop, so a crash leaves entries without logs. Only a missing confirmed log counts as data loss.
type logState uint8

const (
	logPlaced    logState = iota // it may exist
	logCreating                  // its Create is under way; not written to the file
	logConfirmed                 // it was durably created, and no Drop has been submitted since
)

// setState changes the state of those logs that are listed for store and are in one of the from states. Withdrawing a
// confirmation is always synced; adding one is synced only if sync is set.
func (c *Catalogue) setState(store string, ids []storage.LogID, to logState, sync bool, from ...logState) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	for _, id := range ids {
		p, ok := c.byLog[id]
		if !ok || p.store != store || !slices.Contains(from, p.state) {
			continue
		}
		if p.state == logConfirmed {
			text.WriteString(formatLine('-', id, catalogueEntry{store: store}))
			sync = true
		}
		if p.state == logConfirmed || to == logConfirmed {
			text.WriteString(formatLine('+', id, p))
		}
		p.state = to
		c.byLog[id] = p
	}
	if text.Len() == 0 || c.file == nil {
		return nil
	}
	if sync {
		return c.writeSynced(text.String())
	}
	return c.appendLines(text.String())
}

// confirm durably records that logs exist in a store.
func (c *Catalogue) confirm(store string, logs []labeledLog) error {
	ids := make([]storage.LogID, len(logs))
	for i := range logs {
		ids[i] = logs[i].id
	}
	return c.setState(store, ids, logConfirmed, true, logPlaced, logCreating)
}

// entries returns a copy of all entries.
func (c *Catalogue) entries() map[storage.LogID]catalogueEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byLog)
}

// logsOf returns the log IDs of the operations of one kind.
func logsOf(ops []storage.Op, kind storage.OpKind) (ids []storage.LogID) {
	for i := range ops {
		if ops[i].Kind == kind {
			ids = append(ids, ops[i].Log)
		}
	}
	return ids
}

// beforeLogChanges is called before a batch that creates or drops logs is submitted.
func (s *Store) beforeLogChanges(ops []storage.Op) {
	s.setState(logsOf(ops, storage.Create), logCreating, logPlaced)
	s.setState(logsOf(ops, storage.Drop), logPlaced, logCreating, logConfirmed)
}

// afterLogChanges is called when such a batch will survive a power loss. Other logs are confirmed when the store is
// closed or opened.
func (s *Store) afterLogChanges(ops []storage.Op) {
	s.setState(logsOf(ops, storage.Create), logConfirmed, logCreating)
}

// setState updates the catalogue and only logs an error: streams must be deletable when the catalogue's disk is full.
func (s *Store) setState(ids []storage.LogID, to logState, from ...logState) {
	if err := s.catalogue.setState(s.name, ids, to, false, from...); err != nil {
		s.log.Error("The catalogue of logs could not be written", "error", err)
	}
}
