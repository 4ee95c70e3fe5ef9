package frame

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// StoreContextHeader is the gRPC header in which the Open stream of a store has a frame with its [StoreContext].
const StoreContextHeader = "trellis-store-bin"

// StoreContext holds what a compiled-in storage driver finds in the context of a call.
type StoreContext struct {
	Existing bool        // Open: see storage.ExistingRequired
	Limit    int64       // Open, Apply, Gauge: see storage.Space
	MaxWaste int64       // Open: see storage.Space
	Backlog  int64       // Gauge: bytes that the broker has accepted, and that are not done
	Uncached bool        // Read: see storage.UncachedPass
	NewPass  bool        // Read: it is the first of its uncached pass
	ReadOnly bool        // Open: see readonly.Requested
	Probe    bool        // Open: see readonly.ProbeRequested
	Claim    claim.Claim // Open: see claim.From
}

// ReadContext returns the StoreContext for a Read.
func ReadContext(ctx context.Context) (c StoreContext) {
	if pass := storage.UncachedPass(ctx); pass != nil {
		c.Uncached = true
		pass.Do(func() { c.NewPass = true })
	}
	return c
}

// StoreFeatures lists the optional parts of the contract that an open store has.
type StoreFeatures struct {
	Gauge       bool     // it answers the call Gauge
	BatchBytes  int      // see storage.Opening
	Remote      bool     // it has a storage.Remote, which the broker cannot call
	Reloads     bool     // it answers PrepareCredentials and CommitCredentials
	Credentials []string // the options that those calls can change, such as "objects.secret_key"
	Shutdown    bool     // it answers AnnounceShutdown
}

func storeContext(r *fieldCodec, c *StoreContext) {
	r.flag(1, &c.Existing)
	integer(r, 2, &c.Limit)
	integer(r, 3, &c.MaxWaste)
	integer(r, 4, &c.Backlog)
	r.flag(5, &c.Uncached)
	r.flag(6, &c.NewPass)
	r.flag(7, &c.ReadOnly)
	integer(r, 8, &c.Claim.Role)
	r.text(9, &c.Claim.Key)
	integer(r, 10, &c.Claim.Epoch)
	r.text(11, &c.Claim.Succeeds)
	r.flag(12, &c.Claim.Polls)
	r.flag(13, &c.Claim.AnnouncesShutdown)
	r.flag(14, &c.Probe)
}

func storeFeatures(r *fieldCodec, f *StoreFeatures) {
	r.flag(1, &f.Gauge)
	integer(r, 2, &f.BatchBytes)
	r.flag(3, &f.Remote)
	r.flag(4, &f.Reloads)
	r.texts(5, &f.Credentials)
	r.flag(6, &f.Shutdown)
}
