//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startLimited starts three servers, of which the named ones have a max_file of 100 kB, and a stream S that n1 leads.
func startLimited(t *testing.T, small ...string) (*cluster, *client) {
	t.Helper()
	c := reserveCluster(t, 3)
	for _, name := range small {
		settings := &c.named(name).Settings
		settings.Config = strings.Replace(settings.Config, "jetstream {", "jetstream { max_file: 100000,", 1)
	}
	app := connect(t, c.start().named("n1"), "app")
	app.create("S", 3, "")
	poll.Until(t, func() error {
		if leader := app.settled("S").Cluster.Leader; leader != "n1" {
			refusal := app.call("STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"n1"}}`, nil)
			return fmt.Errorf("%s leads: %v", leader, refusal)
		}
		return nil
	})
	return c, app
}

// publishLarge publishes 10 kB to S, and returns the response.
func publishLarge(t *testing.T, nc *nats.Conn) string {
	t.Helper()
	m, err := nc.Request("S.x", make([]byte, 10_000), testcluster.Patience)
	check(t, err)
	return string(m.Data)
}

func TestFollowerAtItsStorageLimitStopsUntilTheStreamShrinks(t *testing.T) {
	vnet.Test(t, testFollowerAtItsStorageLimitStopsUntilTheStreamShrinks)
}

func testFollowerAtItsStorageLimitStopsUntilTheStreamShrinks(t *testing.T) {
	c, app := startLimited(t, "n3")
	for range 30 {
		if response := publishLarge(t, app.nc); strings.Contains(response, "error") {
			t.Fatal(response)
		}
	}
	full := c.named("n3")
	full.Log.Await("storage limit")
	app.awaitInfo("S", "n3 is not current", func(info *api.StreamInfo) bool {
		return info.Cluster.Replicas[0].Current != info.Cluster.Replicas[1].Current
	})
	if h := connect(t, full, "sys").healthz(full); h.Status == "ok" {
		t.Error("the full server is healthy")
	}
	app.must("STREAM.PURGE.S", `{"keep":2}`, nil)
	c.awaitHealthy()
	app.settled("S")
}

func TestLeaderRefusesMessagesWhileItsMajorityIsAtItsStorageLimit(t *testing.T) {
	vnet.Test(t, testLeaderRefusesMessagesWhileItsMajorityIsAtItsStorageLimit)
}

func testLeaderRefusesMessagesWhileItsMajorityIsAtItsStorageLimit(t *testing.T) {
	_, app := startLimited(t, "n2", "n3")
	for stored := 0; ; stored++ {
		if response := publishLarge(t, app.nc); strings.Contains(response, "insufficient resources") && stored >= 9 {
			break
		} else if strings.Contains(response, "error") || stored > 10 {
			t.Fatalf("after %d messages: %s", stored, response)
		}
	}
	app.must("STREAM.PURGE.S", "", nil)
	if response := publishLarge(t, app.nc); strings.Contains(response, "error") {
		t.Errorf("after a purge: %s", response)
	}
}

func TestLeaderAtItsStorageLimitHandsOverToFollowersWithRoom(t *testing.T) {
	vnet.Test(t, testLeaderAtItsStorageLimitHandsOverToFollowersWithRoom)
}

func testLeaderAtItsStorageLimitHandsOverToFollowersWithRoom(t *testing.T) {
	_, app := startLimited(t, "n1")
	for range 10 {
		publishLarge(t, app.nc)
	}
	app.awaitInfo("S", "another server leads", func(info *api.StreamInfo) bool {
		return info.Cluster.Leader != "" && info.Cluster.Leader != "n1"
	})
	for seq := uint64(11); seq <= 30; seq++ {
		ack, err := app.Publish(app.ctx, "S.x", make([]byte, 10_000))
		if err != nil || ack.Sequence != seq {
			t.Fatalf("message %d: %+v, %v", seq, ack, err)
		}
	}
}
