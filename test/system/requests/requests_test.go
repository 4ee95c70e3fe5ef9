//go:build integration

package requests

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

// A kind is one kind of request.
type kind struct {
	name string
	// valid is a body that is accepted. Here and in subjects, # stands for a number that differs for each request.
	valid  string
	fields document // further parts to mutate; may be nil
	only   string   // if set, only this member is mutated
	// refusal matches the errors with which the valid body may fail, because the servers are in no state to execute it.
	refusal string
	// send returns the error in the response. It fails the test if there is no response.
	send func(s *site, body string) error
}

// A family has the kinds that share servers.
type family struct {
	name  string
	kinds func() []kind
	start func(*site)
	// perRestart is the number of requests after which the servers restart, and are then replaced.
	perRestart int
}

var families = []family{
	{"streams", streamKinds, startWithStream, 150},
	{"consumers", consumerKinds, startWithStream, 150},
	{"operations", operationKinds, startWithStream, 150},
	{"copies", copyKinds, startWithStream, 150},
	{"system", systemKinds, startWithModules, 1000},
	{"deployments", deploymentKinds, startWithStream, 200},
	{"connect", connectKinds, startWithStream, 1000},
	{"claims", claimKinds, startWithOperator, 300},
	{"plugins", pluginKinds, startWithPlugins, 500},
}

// A request has the valid body of its kind if mutation is nil.
type request struct {
	*kind
	mutation *mutation
}

func TestEveryRequestGetsAnAnswer(t *testing.T) {
	testsize.ExtendedOnly(t)
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			t.Run("single", func(t *testing.T) { f.run(t, 1, 30) })
			t.Run("cluster", func(t *testing.T) { f.run(t, 3, 100) })
		})
	}
}

// foundFaults matches the mutations that have found a fault.
var foundFaults = regexp.MustCompile(`created\]="(0000|9999)|start_time\]="2020|(first_seq|revocations 1)\]=922`)

// sample returns the valid requests, those with a null element or in foundFaults, and one in so many of the others.
func (f family) sample(oneIn int) (all []request) {
	seed := must(strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 10, 64))
	random := rand.New(rand.NewPCG(seed, uint64(oneIn)))
	for _, k := range f.kinds() {
		all = append(all, request{kind: &k})
		for _, m := range mutationsOf(parse(k.valid), k.fields) {
			inScope := k.only == "" || len(m.path) > 0 && m.path[0] == k.only
			drawn := random.IntN(oneIn) == 0
			always := m.isNullElement() || foundFaults.MatchString(m.String())
			if inScope && (drawn || always) {
				all = append(all, request{&k, &m})
			}
		}
	}
	return all
}

func (f family) run(t *testing.T, servers, oneIn int) {
	batches := slices.Collect(slices.Chunk(f.sample(testsize.Pick(oneIn, 1)), f.perRestart))
	for i, batch := range batches {
		t.Run(fmt.Sprintf("%d of %d", i+1, len(batches)), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := newSite(t, servers)
				f.start(s)
				for number, r := range batch {
					s.number = number
					s.run(fmt.Sprint(number, " ", r.name, " ", r.mutation), func() { r.check(s) })
				}
				s.run("restart", s.checkRestart)
			})
		})
	}
}

func (r request) check(s *site) {
	if r.mutation != nil {
		_ = r.send(s, s.expand(encode(r.mutation.applyTo(parse(r.valid))))) // a refusal is an answer
		return
	}
	// If the valid body were refused, its mutations would only reach the first check.
	err := r.send(s, s.expand(encode(parse(r.valid))))
	if err != nil && (r.refusal == "" || !regexp.MustCompile(r.refusal).MatchString(err.Error())) {
		s.t.Errorf("the valid body is refused: %v", err)
	}
}

// run runs a subtest that must cause no panic.
func (s *site) run(name string, do func()) {
	parent := s.t
	defer func() { s.t = parent }()
	parent.Run(name, func(t *testing.T) {
		s.t = t
		before := panics.Total()
		do()
		if n := panics.Total() - before; n > 0 {
			t.Errorf("the servers have recovered from %d panics: %s", n, s.lastLogged("panic"))
		}
	})
}

func TestEveryEndpointHasAKind(t *testing.T) {
	t.Parallel()
	var names, patterns []string
	for _, f := range families {
		for _, k := range f.kinds() {
			names = append(names, strings.Fields(k.name)[0])
		}
	}
	for _, verb := range admin.Verbs() {
		if verb != admin.StoreBackup && verb != admin.PluginConnect && verb != admin.StoreConnect { // they have no body
			patterns = append(patterns, verb.Name())
		}
	}
	declaration := regexp.MustCompile(`(?:pattern: |clusterOnly\(|administrative\(|About\(|AboutAccount\()"(.+?)"`)
	for _, file := range []string{"plugins/jetstream/endpoints.go", "server/node/endpoints.go"} {
		found := declaration.FindAllSubmatch(must(os.ReadFile(repository+file)), -1)
		if len(found) == 0 {
			t.Errorf("%s declares no endpoint", file)
		}
		for _, match := range found {
			patterns = append(patterns, string(match[1]))
		}
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(names, func(name string) bool { return subject.Matches(pattern, name) }) {
			t.Errorf("no kind of request covers %s", pattern)
		}
	}
}
