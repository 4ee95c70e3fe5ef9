//go:build integration

package jscluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// restartWith restarts all servers at once with edited settings.
func (c *cluster) restartWith(edit func(*testcluster.Settings)) {
	for _, s := range c.Servers {
		s.Stop()
		edit(&s.Settings)
	}
	c.start()
}

// awaitPlacementWarning waits for a finding that contains all texts, and leaves the result OK.
func (d doctorClient) awaitPlacementWarning(texts ...string) {
	d.t.Helper()
	d.until(func(r doctor.Result) bool {
		return r.OK && slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool {
			lacks := func(text string) bool { return !strings.Contains(f.Summary+" "+f.Advice, text) }
			return !slices.ContainsFunc(texts, lacks)
		})
	})
}

func TestPlacementInARenamedClusterIsExplained(t *testing.T) {
	const old, renamed = `,"placement":{"cluster":"` + testcluster.Name + `"}`, `,"placement":{"cluster":"new"}`
	for name, remedy := range map[string]func(*client){
		"the new name": func(app *client) {
			app.update("S", 1, renamed)
			app.update("S", 3, renamed)
		},
		"no placement": func(app *client) { app.update("S", 3, "") },
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				app := connect(t, c.Servers[0], "app")
				app.create("S", 1, old)
				app.publish("S", 1, 3)
				doctorOf(t, c.Servers[0]).awaitNoFindings()
				c.restartWith(func(s *testcluster.Settings) { s.Cluster = "name: new" })

				app = connect(t, c.Servers[0], "app")
				d := doctorOf(t, c.Servers[0])
				d.awaitPlacementWarning("APP/S", `cluster "`+testcluster.Name+`"`, `"new"`, "Edit")
				err := app.call("STREAM.UPDATE.S", streamConfig("S", 3, old), nil)
				want := "jetstream not enabled in cluster, no server is in cluster '" + testcluster.Name +
					"'; change the stream's placement to 'new'"
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("scaling: %v, want %q", err, want)
				}
				remedy(app)
				app.expectMessages("S", 3)
				d.awaitNoFindings()
			})
		})
	}
}

func TestDoctorWarnsOfAPlacementWhoseTagIsGone(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		connect(t, c.Servers[0], "app").create("S", 1, on("n3"))
		c.restartWith(func(s *testcluster.Settings) { s.Config = strings.Replace(s.Config, `"at:`, `"at:new-`, 1) })
		d := doctorOf(t, c.Servers[0])
		d.awaitPlacementWarning("APP/S", `"at:n3"`, "Edit")
		connect(t, c.Servers[0], "app").update("S", 1, on("new-n3"))
		d.awaitNoFindings()
	})
}
