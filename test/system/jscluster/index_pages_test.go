//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func indexCacheOf(t *testing.T, s *testcluster.Server) monitor.IndexCache {
	t.Helper()
	response, err := vnet.HTTPClient().Get("http://" + s.Node().Addresses().Monitoring.String() + "/storez")
	check(t, err)
	defer response.Body.Close()
	var storez struct {
		Cache monitor.IndexCache `json:"index_cache"`
	}
	check(t, json.NewDecoder(response.Body).Decode(&storez))
	return storez.Cache
}

// A restart moves most of the index to pages, of which each server keeps one in memory.
func TestReplicasServeOldMessagesWithinTheIndexBudget(t *testing.T) {
	vnet.Test(t, testReplicasServeOldMessagesWithinTheIndexBudget)
}

func testReplicasServeOldMessagesWithinTheIndexBudget(t *testing.T) {
	const messages = 36_000
	c := reserveCluster(t, 3, `http: "127.0.0.1:-1"`)
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream {", "jetstream { index_cache: 1KB,", 1)
	}
	app := connect(t, c.start().named("n1"), "app")
	app.create("S", 3, "")
	app.settled("S")
	for seq := 1; seq <= messages; seq++ {
		check(t, app.nc.Publish(fmt.Sprint("S.", seq%10), nil))
	}
	app.awaitMessages("S", messages)
	for _, s := range c.Servers {
		connect(t, s, "sys").awaitStored(s, 1, messages)
	}
	for _, s := range c.Servers {
		s.Stop()
	}
	app = connect(t, c.start().named("n1"), "app")
	expectNext := func(subject string, from, want uint64) {
		t.Helper()
		var got struct{ Message struct{ Seq uint64 } }
		app.must("STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d,"next_by_subj":%q}`, from, subject), &got)
		if got.Message.Seq != want {
			t.Fatalf("the next message on %s from %d is %d, want %d", subject, from, got.Message.Seq, want)
		}
	}
	app.settled("S")
	expectNext("S.3", 10_000, 10_003)
	app.must("STREAM.MSG.DELETE.S", `{"seq":10004}`, nil)
	app.must("STREAM.PURGE.S", `{"filter":"S.3","seq":12000}`, nil)
	app.must("STREAM.PURGE.S", `{"seq":101}`, nil)
	const left = messages - 1 - 1200 - 90
	for _, s := range c.Servers {
		connect(t, s, "sys").awaitStored(s, 1, left)
		if cache := indexCacheOf(t, s); cache.Limit != 1024 || cache.Pages > 1 || cache.Evictions == 0 {
			t.Errorf("the cache of %s is %+v", s.Name, cache)
		}
	}
	app.stepDown("S")
	expectNext("S.3", 1, 12_003)
	expectNext("S.4", 10_000, 10_014)
	app.awaitInfo("S", "the purged state", func(info *api.StreamInfo) bool {
		return info.State.Messages == left && info.State.FirstSeq == 101
	})
}

func TestIndexPagesFollowReplicasThatCatchUpAndMove(t *testing.T) {
	vnet.Test(t, testIndexPagesFollowReplicasThatCatchUpAndMove)
}

func testIndexPagesFollowReplicasThatCatchUpAndMove(t *testing.T) {
	dir := t.TempDir()
	c := reserveCluster(t, 3, `http: "127.0.0.1:-1"`)
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream {", "jetstream { index_cache: 1KB,", 1) +
			fmt.Sprintf("\nstorage { default: default, other { driver: file, dir: %q } }", filepath.Join(dir, s.Name))
	}
	first := c.start().named("n1")
	app := connect(t, first, "app")
	app.create("S", 1, on("n1"))
	model := newLongStream()
	model.add(app, pagedMessages())
	first.Stop()
	first.Start()
	c.AwaitMesh()
	c.awaitHealthy()
	app = connect(t, first, "app")
	model.thin(app, 0)
	for round, change := range []func(){
		func() { app.update("S", 3, "") },
		func() { app.moveTo("S", 3, inStore("other")) },
	} {
		change()
		model.thin(app, uint64(round+1))
		app.stepDown("S")
		model.verify(app)
	}
	for _, s := range c.Servers {
		connect(t, s, "sys").awaitStored(s, 1, uint64(len(model.sequences(""))))
		if cache := indexCacheOf(t, s); cache.Pages > 1 || cache.Evictions == 0 {
			t.Errorf("the cache of %s is %+v", s.Name, cache)
		}
	}
}
