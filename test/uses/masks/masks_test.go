//go:build integration

package masks

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

// cell is one configuration.
type cell struct{ hook, rename, order string }

// What gives the orders another subject.
const (
	notRenamed  = "no rename"
	byMapping   = "mapping"
	byTransform = "transform"
	byStream    = "stream"
)

// What is created first.
const (
	maskFirst    = "mask first"
	streamsFirst = "streams first"
)

// exemption names originals that the rule lets out. Its fields are regular expressions for whole names.
type exemption struct{ hook, in, out string }

// exemptions must each apply in every cell of their hook, which shows that the search finds originals.
var exemptions = []exemption{
	// The server refuses this mask until its except has MQTT's stored copies. The cells paste that edit.
	{hook: "ingest", in: "qos2|retained|will|will-publication", out: "files"},

	// A forward is meant for a stream behind the connection, which must store it whole. So deliver does not run for it.
	{hook: "deliver", in: "forward", out: "leaf subscriber"},
}

func matches(pattern, name string) bool {
	return regexp.MustCompile("^(?:" + pattern + ")$").MatchString(name)
}

func TestNoReaderWhomAMaskCoversGetsTheOriginal(t *testing.T) {
	t.Parallel()
	for i, hook := range transform.HookNames() {
		for j, rename := range []string{notRenamed, byMapping, byTransform, byStream} {
			c := cell{hook, rename, []string{maskFirst, streamsFirst}[(i+j)%2]}
			t.Run(fmt.Sprint(c.hook, ",", c.rename, ",", c.order), func(t *testing.T) {
				t.Parallel()
				start(t, c).search()
			})
		}
	}
}

// search sends the secrets, and reads each way out that the mask covers.
func (s *site) search() {
	covered := slices.DeleteFunc(slices.Clone(outs), func(o wayOut) bool {
		return !slices.Contains(o.coveredBy, s.hook)
	})
	var reads []func() string
	for _, out := range covered {
		reads = append(reads, out.open(s))
	}
	for _, in := range ins {
		in.send(s, in.name)
	}
	s.awaitStored(s.streamOf(s.jetStream(), "ORDERS"), len(namesTo(toHome)))
	s.awaitStored(s.streamOf(s.jetStream(), "DEAD"), 1)

	known := slices.DeleteFunc(slices.Clone(exemptions), func(k exemption) bool { return k.hook != s.hook })
	seen := make(map[exemption]bool)
	for i, out := range covered {
		var leaked []string
		text := reads[i]()
		for _, in := range ins {
			if !strings.Contains(text, secret(in.name)) {
				continue
			}
			isKnown := false
			for _, k := range known {
				if matches(k.in, in.name) && matches(k.out, out.name) {
					seen[k] = true
					isKnown = true
				}
			}
			if !isKnown {
				leaked = append(leaked, in.name)
			}
		}
		if len(leaked) > 0 {
			s.Errorf("%q has the originals of %v", out.name, leaked)
		}
	}
	for _, k := range known {
		if !seen[k] {
			s.Errorf("%+v has no originals: delete its row from exemptions", k)
		}
	}
}

// withoutWays has the modules and connection types that the lists need not use.
var withoutWays = map[string]string{
	"deployments": "a deployed mask is a stage like a configured one",
	"migration":   "it copies streams for the operator, and answers no client with messages",
	"declare":     "it creates streams, and handles no messages",
	"drivers":     "it has only the drivers",
	"streaming":   "it needs stan.go; plugins/streaming/internal/stantest runs its rows of test/system/paths",
	"LEAFNODE_WS": "it differs from LEAFNODE only below the protocol",
	"MQTT_WS":     "it differs from MQTT only below the protocol",
	"IN_PROCESS":  "it differs from STANDARD only below the protocol",
}

func TestEveryWayIsListed(t *testing.T) {
	t.Parallel()
	used := make(map[string]bool)
	for _, in := range ins {
		used[in.uses] = true
	}
	for _, out := range outs {
		used[out.uses] = true
		for _, hook := range out.coveredBy {
			used[hook] = used[hook] || out.name != "log"
		}
	}
	names := slices.Concat(transform.HookNames(), connectionTypes(t))
	for _, m := range standard.With(host.Drivers{}) {
		names = append(names, m.Name)
	}
	for _, name := range names {
		if used[name] == (withoutWays[name] != "") {
			t.Errorf("%s needs either its ways in and out, or a reason in withoutWays", name)
		}
	}
}

// connectionTypes returns those that the option kinds takes.
func connectionTypes(t *testing.T) []string {
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings.Config = `transforms: [{name: t, driver: identity, on: publish, subjects: a, kinds: none}]`
	list := regexp.MustCompile(`want one of: ([A-Z_, ]+)`).FindStringSubmatch(fmt.Sprint(s.TryStart()))
	if list == nil {
		t.Fatal("the refusal lists no connection types")
	}
	return strings.Split(list[1], ", ")
}
