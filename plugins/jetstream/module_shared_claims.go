package jetstream

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// A shared store passes between the members of its cluster at once, even from an owner that is frozen but whose plugin
// or session lives on. A cluster that has never had the store may have a copy of another's connection string, so it
// asks the store's owner.

// refusalAge is how long a refusal counts, unless it is final. All servers try the store in turn meanwhile.
const refusalAge = 30 * time.Second

// sharedClaims decides with which claim this server opens a shared store, and remembers why it could not serve one.
type sharedClaims struct {
	refusals sync.Map // a store's name to its storeRefusal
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

// observe ends a final refusal once another member has got the store.
func (c *sharedClaims) observe(grant meta.Ownership) {
	if grant.DataID != "" && c.isForeign(grant.Store) {
		c.refusals.Delete(grant.Store)
	}
}

// claimFor returns the claim for the store of a grant.
func (c *sharedClaims) claimFor(group *meta.Cluster, grant meta.Ownership) claim.Claim {
	result := claim.Claim{Role: claim.Candidate, Key: "cluster " + group.ID().String(), Epoch: grant.Epoch}
	if grant.DataID != "" {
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

func (c *sharedClaims) noteOpened(store string) { c.refusals.Delete(store) }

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
