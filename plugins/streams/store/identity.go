package store

import (
	"context"
	"encoding/binary"

	"github.com/trellismq/trellis/internal/base/hostid"
	"github.com/trellismq/trellis/sdk/storage"
)

// In a cluster, the catalogue lists every incarnation that a store has had on this server. That tells its own volume
// from another server's, which may hold replicas of the same streams.
const (
	identityStore     = setAsideStore + "(identity)" // followed by the store's name; earlier releases ignore it
	identityLogNumber = 0xf1                         // of no log in a store
)

func identityEntry(incarnation uint64) storage.LogID {
	id := storage.LogID{15: identityLogNumber}
	binary.BigEndian.PutUint64(id[:], incarnation)
	return id
}

// recordIdentity lists the store's next incarnation. found is the one that it was opened with, or 0.
func (s *Store) recordIdentity(found, next uint64) {
	if s.catalogue == nil || s.path == "" {
		return
	}
	wasUsed := len(s.catalogue.In(identityStore+s.name)) > 0
	if found != 0 && wasUsed && !s.catalogue.knowsIdentity(s.name, found) {
		s.log.Warn("The store's files are not those that this server has used for it; check its volume and settings",
			"store", s.name, "location", absolute(s.path))
	}
	if err := s.catalogue.Place(identityEntry(next), identityStore+s.name, ""); err != nil {
		s.log.Warn("Cannot record the identity of the store", "store", s.name, "error", err)
	}
}

func (c *Catalogue) knowsIdentity(store string, incarnation uint64) bool {
	listed, _ := c.Where(identityEntry(incarnation))
	return listed == identityStore+store
}

// isKnownTo reports whether the server with a catalogue has certainly used these files for this store.
func (s *Store) isKnownTo(ctx context.Context, c *Catalogue) bool {
	stored, _, err := s.checkIncarnation(ctx, hostid.Boot())
	return err == nil && c.knowsIdentity(s.name, stored.ID)
}
