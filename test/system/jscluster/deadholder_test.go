//go:build integration

package jscluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func (c *cluster) awaitHealthText(s *testcluster.Server, text string) {
	c.t.Helper()
	sys := connect(c.t, s, "sys")
	poll.Until(c.t, func() error {
		h := sys.healthz(s)
		return errorUnless(strings.Contains(h.Error, text), s.Name+" reports: "+h.Error)
	})
}

// waitForN3 stores five messages in each stream. Then n3 dies, and n2 returns without its replicas.
func waitForN3(t *testing.T, storage string, streams ...string) (c *cluster, app, sys *client) {
	c = startCluster(t, 3)
	app, sys = connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
	for _, name := range streams {
		app.create(name, 3, `,"storage":"`+storage+`"`)
		app.publish(name, 1, 5)
	}
	sys.awaitStored(c.Servers[0], len(streams), uint64(5*len(streams)))
	c.Servers[2].Stop()
	c.Servers[1].Stop()
	if storage == "file" {
		dir := storeOf(t, c.Servers[1])
		for _, name := range append(storeFiles, "trellis.catalogue") { // the metadata stays
			check(t, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	c.Servers[1].Start()
	const reason = "waits for server n3, which may hold messages after 5. Start n3."
	for _, s := range c.Servers[:2] {
		c.awaitHealthText(s, reason)
		s.Log.Await(reason + " If the wait does not end, run `trellis doctor`.")
	}
	return c, app, sys
}

func TestAMemoryStreamWaitsForADeadServerUntilThatIsRemoved(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app, sys := waitForN3(t, "memory", "S")
		sys.must("SERVER.REMOVE", `{"peer":"n3"}`, nil)
		app.publish("S", 6, 6)
		app.expectMessages("S", 6)
	})
}

func TestOnlyTheRescueOfAStreamGivesUpWhatARemovedServerHasStored(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, sys := waitForN3(t, "file", "S", "T")
		sys.must("SERVER.REMOVE", `{"peer":"n3"}`, nil)
		time.Sleep(15 * time.Second)
		rescued, err := c.Servers[0].Replication().Meta.RescueOne(t.Context(), "APP", "S", true)
		if err != nil || len(rescued) != 1 || !rescued[0].Done || rescued[0].Loss != "messages after 5" {
			t.Fatalf("the rescue returns %+v: %v", rescued, err)
		}
		app.publish("S", 6, 6)
		app.expectMessages("S", 6)
		c.awaitHealthText(c.Servers[0], "'APP > T' is not current: it has no leader, and waits for the removed server")
	})
}

func TestAnEarlierReleaseDoesNotApplyALimitedRescue(t *testing.T) {
	t.Parallel()
	for _, sent := range []streamhost.RescueRequest{
		{Apply: true}, {Apply: true, Meta: true}, {Apply: true, Account: "APP", Stream: "S"}, {Meta: true},
	} {
		data, err := json.Marshal(sent)
		check(t, err)
		var earlier struct{ Apply bool }
		var received streamhost.RescueRequest
		check(t, json.Unmarshal(data, &earlier))
		check(t, json.Unmarshal(data, &received))
		if received != sent || earlier.Apply == sent.Limited() {
			t.Errorf("%+v is sent as %s", sent, data)
		}
	}
}
