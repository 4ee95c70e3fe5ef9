package jetstream

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// A shared store passes between the members of its cluster at once. But a cluster may be a copy of another, with its
// connection string and even its volumes. So a server asks the store's owner unless it has seen its own cluster serve
// the store.

const (
	// servedFor is how long a grant from before the start must last to prove that it is in use.
	servedFor = 15 * time.Second
	// refusalAge is how long a refusal counts, unless it is final. All servers try the store in turn meanwhile.
	refusalAge = 30 * time.Second
)

// sharedClaims decides with which claim this server opens a shared store, and remembers why it could not serve one.
type sharedClaims struct {
	sightings map[string]*sighting // by store; belongs to sharedStores.run
	refusals  sync.Map             // a store's name to its storeRefusal
}

// sighting is what this server has seen of a store since its start.
type sighting struct {
	confirmed uint64    // in the first grant that it has seen
	since     time.Time // when that grant was last not in use
	served    bool      // the cluster has served the store
}

// storeRefusal is a reason not to serve a store that no finding about a stream explains.
type storeRefusal struct {
	storeFailure
	kind refusalKind
}

type refusalKind uint8

const (
	refusedForTransforms refusalKind = iota // its deployed transforms do not run
	refusedForNow                           // a server outside the cluster has taken it
	refusedForGood                          // the same, but the cluster has never had it; final until a reload
)

// observe notes whether the cluster serves a store.
func (c *sharedClaims) observe(group *meta.Cluster, store string) {
	grant, seen := group.Owner(store), c.sightings[store]
	switch {
	case !group.Current() || seen != nil && seen.served:
	case seen == nil:
		c.sightings[store] = &sighting{confirmed: grant.Confirmed, since: time.Now()}
	case grant.Confirmed == 0:
		seen.since = time.Now()
	case grant.Confirmed != seen.confirmed:
		seen.served = true
	case !slices.ContainsFunc(group.Servers(), func(s meta.Server) bool { return s.Name == grant.Owner && s.Online }):
		seen.since = time.Now()
	default:
		seen.served = time.Since(seen.since) > servedFor
	}
}

// claimFor returns the claim for the store of a grant.
func (c *sharedClaims) claimFor(group *meta.Cluster, grant meta.Ownership) claim.Claim {
	result := claim.Claim{Role: claim.Candidate, Key: "cluster " + group.ID().String(), Epoch: grant.Epoch}
	if seen := c.sightings[grant.Store]; seen != nil && seen.served {
		result.Role = claim.Member
		result.Succeeds = result.Key
	}
	if r, refused := c.refusal(grant.Store); refused && r.kind == refusedForNow { // let that server restart
		result.Role = claim.Returning
	}
	return result
}

func (c *sharedClaims) refusal(store string) (storeRefusal, bool) {
	value, _ := c.refusals.Load(store)
	r, found := value.(storeRefusal)
	return r, found && (r.kind == refusedForGood || time.Since(r.at) < refusalAge)
}

// isForeign reports whether this server must not try a store again. It would get it at its owner's next restart.
func (c *sharedClaims) isForeign(store string) bool {
	r, refused := c.refusal(store)
	return refused && r.kind == refusedForGood
}

func (c *sharedClaims) noteOpened(store string) {
	c.sightings[store] = &sighting{served: true}
	c.refusals.Delete(store)
}

func (c *sharedClaims) noteOwner(grant meta.Ownership, err error) {
	kind := refusedForNow
	if grant.DataID == "" {
		kind = refusedForGood
	}
	c.refusals.Store(grant.Store, storeRefusal{storeFailure{time.Now(), err.Error()}, kind})
}

func (c *sharedClaims) noteObstacle(store string, err error) {
	c.refusals.Store(store, storeRefusal{storeFailure{time.Now(), err.Error()}, refusedForTransforms})
}

// findings reports the stores that are refused.
func (c *sharedClaims) findings(context.Context) (found []module.Finding) {
	for name := range c.refusals.Range {
		r, refused := c.refusal(name.(string))
		if !refused {
			continue
		}
		advice := "Remove that cause. The cluster keeps trying the store."
		if r.kind == refusedForGood {
			advice = "Check the store's settings. If they are right, stop its owner, and reload this server."
		}
		found = append(found, module.Finding{
			Name: fmt.Sprintf("store %s", name), Summary: "is not served: " + r.reason, Advice: advice,
		})
	}
	return found
}
