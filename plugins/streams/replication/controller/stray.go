package controller

import (
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Stray is a stored stream for which this server has no assignment.
type Stray struct {
	ID          meta.ID
	Name        engine.Name
	Stream      *engine.Stream // nil for a replica
	SharedStore string         // the store of Stream, if that is a shared one
	Err         error          // why it stays offline; nil until that is known

	replicaStore string
	claimed      bool       // its fate is being decided
	ordered      bool       // an operator has asked for its adoption
	inspected    *candidate // nil until it has been read
}

// findStrays lists the frontend's streams in the engine.
func (c *Controller) findStrays() {
	for _, plain := range c.options.Engine.Streams() {
		if id := meta.ID(plain.ID()); c.owns(plain.Name()) {
			c.strays[id] = &Stray{ID: id, Name: plain.Name(), Stream: plain}
		}
	}
	for _, r := range c.options.Engine.Replicas() {
		if c.owns(r.Name) || r.Name.Kind == "" { // an incomplete replica may not know its name
			c.strays[r.ID] = &Stray{ID: r.ID, Name: r.Name, replicaStore: r.Store}
		}
	}
}

func (c *Controller) owns(name engine.Name) bool {
	return name.Kind == c.options.Kind && (c.options.Owns == nil || c.options.Owns(name))
}

// stray describes the data of a closed copy, or returns nil if there is none.
func (c *Copy) stray() *Stray {
	if c.Stream() == nil && c.replicaStore == "" {
		return nil
	}
	return &Stray{ID: c.id, Name: c.name, Stream: c.Stream(), replicaStore: c.replicaStore}
}

// Strays returns the stored streams that are not assigned to this server, in no particular order.
func (c *Controller) Strays() (strays []Stray) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.strays {
		strays = append(strays, *s)
	}
	return strays
}

func (c *Controller) listStrays() []*Stray {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.strays))
}

// hasData reports whether this server has a copy or a stray of a stream.
func (c *Controller) hasData(id meta.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copies[id] != nil || c.strays[id] != nil
}

// claimStrays returns the strays that no other caller is working on. Each must be passed to unclaim.
func (c *Controller) claimStrays() []*Stray {
	c.mu.Lock()
	defer c.mu.Unlock()
	strays := slices.DeleteFunc(slices.Collect(maps.Values(c.strays)), func(s *Stray) bool { return s.claimed })
	for _, s := range strays {
		s.claimed = true
	}
	return strays
}

// unclaim records why a stray stays offline, and reports whether that is the first reason.
func (c *Controller) unclaim(s *Stray, err error) (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isReason := func(err error) bool {
		return err != nil && !errors.Is(err, ErrAwaitsCopies) && !errors.Is(err, ErrWaiting)
	}
	first = !isReason(s.Err) && isReason(err)
	s.claimed = false
	s.Err = err
	return first
}

func (c *Controller) addStray(s *Stray) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.strays[s.ID] = s
}

func (c *Controller) dropStray(id meta.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.strays, id)
}

// Discard deletes this server's copy or stray of a stream, because a committed change has deleted the stream or has
// taken it from this server. last is the stream's last assignment, or nil if that is gone.
func (c *Controller) Discard(id meta.ID, last *meta.Assignment) {
	c.mu.Lock()
	local := c.discardLocked(id, last)
	c.mu.Unlock()
	if local != nil {
		local.Wake()
	}
}

func (c *Controller) discardLocked(id meta.ID, last *meta.Assignment) *Copy {
	tombstone := &meta.Assignment{ID: id, Deleted: true, Obsolete: map[string]uint64{c.server: 0}}
	switch s, local := c.strays[id], c.copies[id]; {
	case s != nil:
		tombstone.Spec = meta.Spec{Account: s.Name.Account, Name: s.Name.Stream}
		tombstone.SharedStore = s.SharedStore
	case local != nil:
		tombstone.Spec = local.Assignment().Spec
	case c.unusedLogs[id] == nil:
		return nil
	}
	if last != nil {
		tombstone.Spec = last.Spec
	}
	return c.assignLocked(tombstone, true)
}
