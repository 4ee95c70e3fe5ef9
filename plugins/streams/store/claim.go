package store

import (
	"context"
	"crypto/sha256"
	"strconv"

	"github.com/trellismq/trellis/internal/base/hostid"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// The catalogue lists the latest epoch of each store that other processes can open. That tells a database that has gone
// back from the one that this server has used last.
const (
	epochStore     = setAsideStore + "(epoch)" // earlier releases ignore it
	epochLogNumber = 0xf2                      // of no log in a store
)

func epochEntry(store string) storage.LogID {
	sum := sha256.Sum256([]byte(store))
	id := storage.LogID(sum[:len(storage.LogID{})])
	id[len(id)-1] = epochLogNumber
	return id
}

// isContested reports whether processes on other machines can open the stores of a driver, as those of a database.
func isContested(d storage.Description) bool {
	return d.Capabilities&(storage.Persistent|storage.Local) == storage.Persistent
}

// honoursClaims reports whether a driver is known to leave a store to its owner. The option declares that, and not a
// capability, because the plugins of release 0.10 have it too, and a reload refuses a plugin with other capabilities.
func honoursClaims(d storage.Description) bool {
	return d.Options != nil && d.Options.Lookup("take_over") != nil
}

// withRole returns a context for opening stores in a role.
func withRole(ctx context.Context, role claim.Role) context.Context {
	c := claim.From(ctx)
	c.Role = role
	return claim.With(ctx, c)
}

// withClaim completes the claim with which the store is opened. The catalogue may be nil.
func (p *Planned) withClaim(ctx context.Context, catalogue *Catalogue) context.Context {
	c := claim.From(ctx)
	if c.Role == claim.None {
		c.Role = claim.Command
	}
	c.AnnouncesShutdown = true
	if catalogue != nil && catalogue.lock != nil {
		// An earlier owner with this key held the same lock, so it has ended.
		if lock := hostid.File(catalogue.lock.Path()); lock != "" {
			c.Key = lock + " " + p.Name
			c.Succeeds = c.Key
		}
		c.Epoch = catalogue.epochOf(p.Name)
	}
	return claim.With(ctx, c)
}

func (c *Catalogue) epochOf(store string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	epoch, _ := strconv.ParseUint(c.byLog[epochEntry(store)].label, 10, 64) // 0 without an entry
	return epoch
}

// recordEpoch lists an epoch that has begun.
func (s *Store) recordEpoch(opening storage.Opening) {
	if s.catalogue == nil || opening.Unwritable != nil || !isContested(s.description) {
		return
	}
	if err := s.catalogue.Place(epochEntry(s.name), epochStore, strconv.FormatUint(opening.Epoch, 10)); err != nil {
		s.log.Warn("Cannot record the epoch of the store", "store", s.name, "error", err)
	}
}
