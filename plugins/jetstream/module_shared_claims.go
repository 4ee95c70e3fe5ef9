package jetstream

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/hostid"
	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// A shared store passes at once from a server that this one has heard as a member, even if that owner is frozen while
// its plugin or session lives on. Any other owner is asked, because this cluster may have a copy of another's
// connection string, or of its disks.

// refusalAge is how long a refusal counts, unless it is final. All servers try the store in turn meanwhile.
const refusalAge = 30 * time.Second

// sharedClaims decides with which claim this server opens a shared store, and remembers why it could not serve one.
type sharedClaims struct {
	refusals sync.Map // a store's name to its storeRefusal

	// These belong to sharedStores.run.
	confirmedBefore map[string]uint64 // by store, its Confirmed when this server first knew the current grant
	served          map[string]bool   // the stores that the cluster has opened since then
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
	refusedForGood                          // the same, but the cluster has not served it; final until a reload
)

// start announces this server's key. The key of its state directory lets it succeed itself after a restart.
func (c *sharedClaims) start(group *meta.Cluster, stateDir string) {
	c.confirmedBefore = make(map[string]uint64)
	c.served = make(map[string]bool)
	if key := hostid.File(stateDir); key != "" {
		meta.KeysOf(group).SetOwn(key)
	}
}

// observe follows the current grant of a store. It ends a final refusal once another member has opened the store.
func (c *sharedClaims) observe(grant meta.Ownership) {
	before, isKnown := c.confirmedBefore[grant.Store]
	if !isKnown {
		c.confirmedBefore[grant.Store] = grant.Confirmed
		return
	}
	if grant.Confirmed == 0 || grant.Confirmed == before {
		return
	}
	c.served[grant.Store] = true
	if c.isForeign(grant.Store) {
		c.refusals.Delete(grant.Store)
	}
}

// claimFor returns the claim for the store of a grant.
func (c *sharedClaims) claimFor(group *meta.Cluster, grant meta.Ownership) claim.Claim {
	keys := meta.KeysOf(group)
	heard := keys.Heard()
	result := claim.Claim{Role: claim.Candidate, Key: keys.Own(), Epoch: grant.Epoch}
	result.Succeeds = strings.Join(append(heard, result.Key), "\n")
	isBeingUpgraded := slices.Contains(heard, "")
	if grant.DataID != "" && isBeingUpgraded {
		result.Role = claim.Member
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
	kind := refusedForGood
	if c.served[grant.Store] {
		kind = refusedForNow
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
