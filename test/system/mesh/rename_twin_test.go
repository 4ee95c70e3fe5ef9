//go:build integration

package mesh

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// TestTransformsRouteLikeMappings gives one system of a random tree a rename. It runs the same history with mappings
// and with each kind of transform, and compares what subscribers, queue groups, services, streams and requesters get.
// TRELLIS_RENAME_SEEDS sets the number of seeds.
func TestTransformsRouteLikeMappings(t *testing.T) {
	seeds := testsize.Pick(testsize.ForRace(testsize.PickExtended(t, 1, 20), 1), 500)
	if text := os.Getenv("TRELLIS_RENAME_SEEDS"); text != "" {
		seeds = must(strconv.Atoi(text))(t)
	}
	for seed := uint64(1); seed <= uint64(seeds); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			var want received
			compare := func(name string, install installer) func(*testing.T) {
				return func(t *testing.T) {
					for a, got := range runHistory(t, seed, install) {
						if !slices.Equal(got, want[a]) {
							t.Errorf("%s gets %s on %q with %s, and on %q with mappings",
								a.key, a.message, got, name, want[a])
						}
					}
				}
			}
			vnet.Test(t, func(t *testing.T) {
				t.Run("mappings", func(t *testing.T) { want = runHistory(t, seed, nil) })
				t.Run("driver", compare("the mapping driver", byReload(asDriver)))
				t.Run("WASM", compare("a module", byReload(asModule)))
				t.Run("deployment", compare("a deployment", byDeployment))
				t.Run("script", func(t *testing.T) {
					testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
					compare("a script", byReload(asScript))(t)
				})
			})
			t.Run("process", compare("a process", byReload(asProcess)))
		})
	}
}

// received has the sorted subjects of the copies of each message, where the choice of a queue member does not matter.
type received map[arrival][]string

// installer gives the running servers of a system a transform that does what the system's mappings say.
type installer func(w *onceWorld, s *system)

// runHistory runs the history of a seed, and checks it against the model. Without an installer it uses mappings.
func runHistory(t *testing.T, seed uint64, install installer) received {
	r := rand.New(rand.NewPCG(seed, 65))
	w := newOnceWorld(t, randomSystems(r))
	renaming := addRename(r, w.systems)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s renames in %v", renaming.name, w.systems)
		}
	})
	w.start(r, func(s *system, h *onceServer) string {
		mappings := s.mappingsBlock()
		if s == renaming && install != nil {
			mappings = ""
		}
		if !slices.ContainsFunc(s.receivers, func(r *receiver) bool { return r.stream }) {
			return s.accounts(mappings)
		}
		listAllPeers(h, w.hosts[s])
		return s.accounts("jetstream: enabled, "+mappings) + "jetstream {}, deployments { accounts: [A] }\n"
	})
	w.exchange()
	w.subscribe(r)
	if install != nil {
		install(w, renaming)
	}
	w.exchange()
	want := w.publish()
	w.check(want)
	return w.certain(want)
}

// addRename gives a random system mappings, and returns it. It adds streams, and receivers of the new subjects.
func addRename(r *rand.Rand, systems []*system) *system {
	renaming := oneOf(r, systems...)
	if r.IntN(3) == 0 {
		renaming.mappings = []rule{tenantRule}
	} else if len(renaming.mappings) == 0 {
		renaming.mappings = []rule{oneOf(r, onceMappings...)}
	}
	var patterns []string
	for _, name := range onceSubjects {
		if to := renaming.mapped(name); to != name {
			patterns = append(patterns, strings.Replace(to, "w.any", "w.*", 1))
		}
	}
	if len(patterns) == 0 {
		patterns = onceSubjects
	}
	for _, s := range systems {
		if r.IntN(2) == 0 { // a receiver of the old subject attracts the messages by itself
			s.receivers = s.receivers[:1]
		}
		add := func(name string, added receiver) {
			added.name = name + " of " + s.name
			added.account = linked
			added.pattern = oneOf(r, patterns...)
			added.server = r.IntN(s.size())
			s.receivers = append(s.receivers, &added)
		}
		for n := range r.IntN(5) {
			add(fmt.Sprint("new subscriber ", n), oneOf(r,
				receiver{}, receiver{internal: true}, receiver{queue: "new"}, receiver{queue: "new" + s.name}))
		}
		if s == renaming || s.size() == 1 {
			add("the stream", receiver{internal: true, stream: true})
		}
	}
	return renaming
}

// listAllPeers gives a server the routes and gateways that the founding of a JetStream cluster needs.
func listAllPeers(h *onceServer, hosts []*onceServer) {
	h.Settings.Routes = nil
	var remote []*member
	for _, other := range hosts {
		if other.cluster == h.cluster {
			h.Settings.Routes = append(h.Settings.Routes, other.RouteURL())
		} else {
			remote = append(remote, other.member)
		}
	}
	if remote != nil {
		h.Settings.Gateways = []string{testcluster.Remote(remote...)}
	}
}

// certain returns the arrivals for which the model knows the number of copies.
func (w *onceWorld) certain(want map[arrival]bounds) received {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := received{}
	for a, copies := range want {
		if copies.least != copies.most {
			continue
		}
		var names []string
		for _, name := range w.got[a] {
			names = append(names, strings.Replace(name, "w.b", "w.a", 1)) // drawn at random
		}
		slices.Sort(names)
		all[a] = names
	}
	return all
}
