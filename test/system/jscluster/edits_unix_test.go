//go:build integration && unix

package jscluster

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// The current program makes each edit. Servers of the last release follow it, and lead the stream afterwards.
func TestRollingUpgradeKeepsEveryMessageThroughEditsAndRestores(t *testing.T) {
	t.Parallel()
	released := os.Getenv(releasedVariable)
	if released == "" {
		t.Skipf("runs with the program of the last release in %s", releasedVariable)
	}
	version, err := exec.Command(released, "-v").Output()
	check(t, err)
	if regexp.MustCompile(`trellis: v0\.(\d|10)\.`).Match(version) {
		t.Skip("runs with release 0.11 or a later one")
	}
	all := startProgram(t, 3, released)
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
