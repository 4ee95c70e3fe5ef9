package routing

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/mesh/peer"
)

func openRoute(account string) *route { return &route{conn: new(peer.Conn), account: account} }

// accountNames has enough names to use every route of a small pool. Only the first four get dedicated routes.
func accountNames() (names []string) {
	for i := range 40 {
		names = append(names, fmt.Sprint("account", i))
	}
	return names
}

// editedLayout returns what a reload may make of a layout. It replaces some routes, or a whole pool of another size,
// and adds and removes dedicated ones.
func editedLayout(random *rand.Rand, old layout) layout {
	next := layout{pool: slices.Clone(old.pool), dedicated: make(map[string]*route)}
	if len(old.pool) == 0 || random.IntN(4) == 0 {
		next.pool = make([]*route, 1+random.IntN(4))
	}
	for i, rt := range next.pool {
		if rt == nil || random.IntN(4) == 0 {
			next.pool[i] = openRoute("")
		}
	}
	for _, name := range accountNames()[:4] {
		switch rt := old.dedicated[name]; random.IntN(3) {
		case 0:
			next.dedicated[name] = openRoute(name)
		case 1:
			if rt != nil {
				next.dedicated[name] = rt
			}
		}
	}
	return next
}

// A message keeps its order if the other server reads its account's old route before the new one. It would wait in vain
// if a route had to be read before itself.
func TestMovesKeepEveryAccountInOrderAndReachTheWantedLayout(t *testing.T) {
	t.Parallel()
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		current := editedLayout(random, layout{})
		wanted := editedLayout(random, current)
		for moves := 0; !current.equal(wanted); moves++ {
			if moves == 2 {
				t.Fatalf("seed %d: two moves have not reached the wanted layout", seed)
			}
			m := current.nextMove(wanted)
			if slices.ContainsFunc(m.sources, func(rt *route) bool { return slices.Contains(m.destinations, rt) }) {
				t.Fatalf("seed %d: a route is both a source and a destination", seed)
			}
			for _, name := range accountNames() {
				from, to := current.routeFor(name), m.to.routeFor(name)
				if from == to {
					continue
				}
				if !slices.Contains(m.sources, from) || !slices.Contains(m.destinations, to) {
					t.Fatalf("seed %d: %s changes its route without a marker", seed, name)
				}
				if !slices.Contains(current.gainsIn(m.to), to) {
					t.Fatalf("seed %d: the new route of %s does not announce its interest", seed, name)
				}
			}
			current = m.to
		}
	}
}

func TestReloadThatChangesNoRouteMovesNothing(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		l := editedLayout(rand.New(rand.NewPCG(seed, 0)), layout{})
		if m := l.nextMove(l); len(m.sources)+len(m.destinations)+len(l.gainsIn(m.to)) > 0 {
			t.Fatalf("seed %d: the move is %+v", seed, m)
		}
	}
}

func TestAccountUsesThePoolUntilItsDedicatedRouteIsConfirmed(t *testing.T) {
	t.Parallel()
	var r Router
	r.settings.Store(&settings{})
	r.settings.Load().Accounts = []string{"A"}
	pooled, dedicated := openRoute(""), openRoute("A")
	dedicated.dialer = new(dialer)
	server := &remote{pooled: true, pool: []*route{pooled}, layout: layout{pool: []*route{pooled}}}
	expect := func(when string, want *route) {
		t.Helper()
		if r.wantedLayoutLocked(server).routeFor("A") != want {
			t.Errorf("%s, the account has the wrong route", when)
		}
	}
	expect("before the route is dialled", pooled)
	server.dedicated = map[string]*route{"A": dedicated}
	expect("before the other server has registered the route", pooled)
	dedicated.confirmed = true
	expect("afterwards", dedicated)
}
