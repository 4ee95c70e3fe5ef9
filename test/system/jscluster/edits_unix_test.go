//go:build integration && unix

package jscluster

import (
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestRollingUpgradeGoesBackWithForwardsOutsideOfTheFilter(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	options := server.Options{Dir: t.TempDir(), Config: "jetstream { store_dir: js }\n" + accounts}
	s := server.Start(t, options)
	e := &editor{client: dial(t, s.URL(""), "app"), replicas: 1, prepare: func(string) {}}
	e.disturb = func(...string) {
		s.Stop()
		options.Program = released
		s = server.Start(t, options)
		e.client = dial(t, s.URL(""), "app")
	}
	refilterForwardAndDisturb(e)
}

// The current program makes each edit. Servers of the last release follow it, and lead the stream afterwards.
func TestRollingUpgradeKeepsEveryMessageThroughEditsAndRestores(t *testing.T) {
	t.Parallel()
	all := startProgram(t, 3, lastRelease(t))
	current, old := all[0], all[1]
	current.Stop()
	current.options.Program = ""
	current.start()
	all.awaitHealthy()
	for name, test := range editCases {
		if name == "source edited with its replicas" || name == "retention edited with replicas changed" {
			continue // any server may get the only replica
		}
		t.Run(name, func(t *testing.T) {
			e := &editor{client: dial(t, current.URL(""), "app"), replicas: 3}
			e.prepare = func(stream string) { e.leadWhenReady(stream, current.name) }
			e.disturb = func(streams ...string) {
				for _, stream := range streams {
					e.leadWhenReady(stream, old.name)
				}
			}
			defer func() {
				var r api.StreamNamesResponse
				e.must("STREAM.NAMES", "", &r)
				for _, stream := range r.Streams {
					e.must("STREAM.DELETE."+stream, "", nil)
				}
			}()
			test(e)
		})
	}
}
