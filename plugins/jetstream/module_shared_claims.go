package jetstream

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/hostid"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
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
	// lost holds the stores that were taken from this server, until the cluster has them again. It belongs to
	// sharedStores.run.
	lost map[string]bool
}

// storeRefusal is a reason not to serve a store that no finding about a stream explains.
type storeRefusal struct {
	at        time.Time
	reason    string
	kind      refusalKind
	confirmed uint64 // that of the store's ownership at the time
}

type refusalKind uint8

const (
	refusedForTransforms refusalKind = iota // its deployed transforms do not run
	refusedForNow                           // a server outside the cluster has taken it, or may be leaving
	refusedForGood                          // such a server has it; final until a reload
)

// start announces this server's key. The key of its state directory lets it succeed itself after a restart.
func (c *sharedClaims) start(group *meta.Cluster, stateDir string) {
	c.lost = make(map[string]bool)
	if key := hostid.File(stateDir); key != "" {
		group.SetKey(key)
	}
}

// observe ends a refusal by the store's owner once another member has opened the store.
func (c *sharedClaims) observe(grant meta.Ownership) {
	r, refused := c.refusal(grant.Store)
	wasOpened := grant.Confirmed != 0 && grant.Confirmed != r.confirmed
	if refused && r.kind != refusedForTransforms && wasOpened {
		c.noteOpened(grant.Store)
	}
}

// claimFor returns the claim for the store of a grant.
func (c *sharedClaims) claimFor(group *meta.Cluster, grant meta.Ownership) claim.Claim {
	heard := group.HeardKeys()
	result := claim.Claim{Role: claim.Candidate, Key: group.Key(), Epoch: grant.Epoch}
	result.Succeeds = strings.Join(append(heard, result.Key), "\n")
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
	c.refusals.Delete(store)
	delete(c.lost, store)
}

func (c *sharedClaims) noteTakenOver(store string) { c.lost[store] = true }

func (c *sharedClaims) noteOwner(grant meta.Ownership, err error) {
	kind := refusedForGood
	if c.lost[grant.Store] || errors.Is(err, claim.ErrTemporary) {
		kind = refusedForNow
	}
	c.refusals.Store(grant.Store, storeRefusal{time.Now(), err.Error(), kind, grant.Confirmed})
}

func (c *sharedClaims) noteObstacle(store string, err error) {
	c.refusals.Store(store, storeRefusal{time.Now(), err.Error(), refusedForTransforms, 0})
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
