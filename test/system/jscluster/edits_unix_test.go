//go:build integration && unix

package jscluster

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/server"
)

// releaseSince011 returns the program of the last release, and skips the test for one before 0.11.
func releaseSince011(t *testing.T) string {
	t.Helper()
	released := os.Getenv(releasedVariable)
	if released == "" {
		t.Skipf("runs with the program of the last release in %s", releasedVariable)
	}
	version, err := exec.Command(released, "-v").Output()
	check(t, err)
	if regexp.MustCompile(`trellis: v0\.(\d|10)\.`).Match(version) {
		t.Skip("runs with release 0.11 or a later one")
	}
	return released
}

func TestRollingUpgradeGoesBackWithForwardsOutsideOfTheFilter(t *testing.T) {
	t.Parallel()
	released := releaseSince011(t)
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
	all := startProgram(t, 3, releaseSince011(t))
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
