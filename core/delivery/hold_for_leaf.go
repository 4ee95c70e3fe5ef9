package delivery

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/subject"
)

// All servers of a hub hold the messages for a stream that changes its leader in a leaf cluster. They do not trust the
// leaf cluster, so such a hold cannot be renewed, and each publisher has a budget for its waits.

// leafHold is what only a hold for a leaf cluster has. It is immutable.
type leafHold struct {
	account        *Account // whose deferralBudget pays
	cluster        string
	except         map[*Account][]string
	start          time.Time
	defersServices bool
}

func newLeafHoldLocked(scopes []holdScope, cluster string, now time.Time) *leafHold {
	except := make(map[*Account][]string)
	for _, scope := range scopes {
		except[scope.account] = append(except[scope.account], scope.except...)
	}
	a := scopes[0].account
	return &leafHold{
		account: a, cluster: cluster, except: except, start: now, defersServices: a.deferralBudget.Allows(now),
	}
}

// isStoppedByLeafHold is isStoppedBy for the hold of a leaf cluster.
func (g *gate) isStoppedByLeafHold(h *leafHold, sub *Subscription, name []byte) bool {
	if sub.shadowOf != nil {
		name = sub.shadowOf.stream.AppendLocal(nil, name)
		sub = sub.shadowOf.parent
	}
	except := h.except[sub.account]
	switch {
	case slices.ContainsFunc(except, func(pattern string) bool { return subject.Matches(pattern, name) }):
		return false
	case g.from.isLeaf() && g.from.leaf.Cluster == h.cluster: // the release comes on this connection
		return false
	case g.from.isSpoke(): // in an extended domain, the hold also reaches the servers that wait for it
		return false
	case !g.from.isConnection():
		return h.defersServices
	}
	return g.holdBudget.Allows(g.from.dispatcher.config.Clock.Now())
}

// HoldForLeaf starts a hold on all servers of this hub, or joins the one that another server of the leaf cluster has
// started with the same ID. It does not block. ended is closed at the end of the hold.
func (hs *Holds) HoldForLeaf(
	link *LeafLink, id string, subjects, except []string,
) (ended <-chan struct{}, err error) {
	if hs.dispatcher.IsSystem(link.Account.Account) {
		return nil, errors.New("the system account cannot be held")
	}
	if link.Cluster == "" {
		return nil, errors.New("the leaf node has no cluster name")
	}
	r := hold.Request{
		ID: link.holdID(id), Account: link.Account.name, Subjects: subjects, Leaf: link.Cluster, Except: except,
	}
	h, err := hs.apply(r, holdForLeaf)
	if h == nil {
		return nil, cmp.Or(err, errors.New("the account has been removed"))
	}
	hs.broadcast(hs.WithImports(r))
	return h.ended, nil
}

// ReleaseForLeaf ends a hold of HoldForLeaf on all servers.
func (hs *Holds) ReleaseForLeaf(link *LeafLink, id string) {
	r := hold.Request{ID: link.holdID(id), Release: true}
	_ = hs.Apply(r) // fails only without an ID
	hs.broadcast(r)
}

// holdID keeps the IDs of different leaf clusters and accounts apart.
func (l *LeafLink) holdID(id string) string {
	return ShortHash(l.Cluster+" "+l.Account.name) + " " + id
}

func (hs *Holds) broadcast(r hold.Request) {
	d := hs.dispatcher
	system := d.config.Accounts.System()
	if system == nil {
		return
	}
	a := d.ActiveAccount(system.Name())
	if a == nil {
		return
	}
	body, _ := json.Marshal(r) // strings always encode
	s := newServiceSource(d, a)
	defer s.Close()
	s.Publish(new(BuildMessage(nil, a.name, []byte(hold.Subject), nil, nil, body)))
}

// Settle waits until the other servers have this one's holds, and their earlier messages have passed through here.
func (hs *Holds) Settle() {
	d := hs.dispatcher
	d.FlushPeers(d.ctx)
	d.config.Clock.Await(hold.SettleTime, nil, d.ctx.Done())
	d.FlushPeers(d.ctx)
}
