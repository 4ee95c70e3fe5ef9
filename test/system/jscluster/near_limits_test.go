//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// usageReported is how long servers may take to learn of each other's usage. The tests wait it out on virtual time.
const usageReported = 2 * time.Second

// publishSized publishes messages of a size to a stream, and expects that there is room for them.
func (c *client) publishSized(stream string, messages, size int) {
	c.t.Helper()
	for range messages {
		if response := c.request(stream+".x", strings.Repeat("x", size)); strings.Contains(response, "error") {
			c.t.Fatalf("%s refuses %d bytes: %s", stream, size, response)
		}
	}
}

// awaitRoom publishes one message as soon as there is room for it.
func (c *client) awaitRoom(stream string, size int) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if response := c.request(stream+".x", strings.Repeat("x", size)); strings.Contains(response, "error") {
			return errors.New(response)
		}
		return nil
	})
}

// expectAccountFull expects that the account has no room for a message.
func (c *client) expectAccountFull(stream string, size int) {
	c.t.Helper()
	if response := c.request(stream+".x", strings.Repeat("x", size)); !strings.Contains(response, "10002") {
		c.t.Fatalf("%d bytes for %s got %s", size, stream, response)
	}
}

func withMaxFile(config string, bytes int) string {
	return strings.Replace(config, "jetstream {", fmt.Sprintf("jetstream { max_file: %d,", bytes), 1)
}

func TestAccountCountsAStreamOnceWhenItsLeaderChanges(t *testing.T) {
	vnet.Test(t, testAccountCountsAStreamOnceWhenItsLeaderChanges)
}

func testAccountCountsAStreamOnceWhenItsLeaderChanges(t *testing.T) {
	c := startCluster(t, 3)
	small := connect(t, c.named("n3"), "small") // its three replicas may have 10 kB each
	small.create("S", 3, "")
	small.leadWhenReady("S", "n1")
	small.publishSized("S", 6, 1000)
	time.Sleep(usageReported)
	small.leadWhenReady("S", "n2")
	small.settled("S")
	small.publishSized("S", 1, 1000)
	time.Sleep(usageReported)
	c.named("n2").Stop()
	small.awaitLeaderOtherThan("S", c.named("n2"))
	small.publishSized("S", 2, 1000)
	small.expectAccountFull("S", 1000)
}

func TestAccountCountsAStreamWhoseServerIsDownUntilItIsDeleted(t *testing.T) {
	vnet.Test(t, testAccountCountsAStreamWhoseServerIsDownUntilItIsDeleted)
}

func testAccountCountsAStreamWhoseServerIsDownUntilItIsDeleted(t *testing.T) {
	c := startCluster(t, 5)
	small := connect(t, c.named("n3"), "small")
	small.create("AWAY", 1, on("n1"))
	small.create("S", 1, on("n2"))
	small.publishSized("AWAY", 1, 20_000)
	time.Sleep(usageReported)
	c.named("n1").Stop()
	time.Sleep(usageReported)
	small.expectAccountFull("S", 15_000)

	c.named("n2").Stop() // it has never heard from n1 afterwards
	c.named("n2").Start()
	small.settled("S")
	small.expectAccountFull("S", 15_000)

	small.must("STREAM.DELETE.AWAY", "", nil)
	time.Sleep(usageReported)
	small.publishSized("S", 1, 15_000)
}

func TestAccountInfoCountsAStreamWhoseServerIsDown(t *testing.T) {
	vnet.Test(t, testAccountInfoCountsAStreamWhoseServerIsDown)
}

func testAccountInfoCountsAStreamWhoseServerIsDown(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.named("n3"), "app")
	app.create("AWAY", 1, on("n1"))
	app.create("S", 3, "")
	app.leadWhenReady("S", "n1")
	app.publishSized("AWAY", 1, 20_000)
	app.publishSized("S", 1, 1000)
	want := app.info("AWAY").State.Bytes + 3*app.info("S").State.Bytes
	time.Sleep(usageReported)
	c.named("n1").Stop()
	for range 20 { // during the elections, and after them
		var info api.AccountInfo
		app.must("INFO", "", &info)
		if info.Storage != want {
			t.Fatalf("the account shows %d bytes, and %d count against its limit", info.Storage, want)
		}
		time.Sleep(usageReported / 4)
	}
}

func TestStreamTakesMessagesAsSoonAsItsFullFollowerHasRoom(t *testing.T) {
	vnet.Test(t, testStreamTakesMessagesAsSoonAsItsFullFollowerHasRoom)
}

func testStreamTakesMessagesAsSoonAsItsFullFollowerHasRoom(t *testing.T) {
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config = withMaxFile(s.Settings.Config, 1_000_000)
	}
	app := connect(t, c.start().named("n1"), "app")
	app.create("S", 3, "")
	app.leadWhenReady("S", "n1")
	app.create("FILL", 1, on("n2"))
	c.named("n3").Stop()
	time.Sleep(time.Minute) // for the election of a meta leader
	for range 5 {
		app.publishSized("FILL", 2, 500_000)
		poll.Until(t, func() error {
			if response := app.request("S.x", "x"); !strings.Contains(response, "10023") {
				return errors.New(response)
			}
			return nil
		})
		time.Sleep(time.Second) // the group falls idle
		app.must("STREAM.PURGE.FILL", "", nil)
		time.Sleep(time.Second)
		app.publishSized("S", 1, 1)
	}
}

func TestPlacementAvoidsServersThatAreFullOfFollowers(t *testing.T) {
	vnet.Test(t, testPlacementAvoidsServersThatAreFullOfFollowers)
}

func testPlacementAvoidsServersThatAreFullOfFollowers(t *testing.T) {
	c := reserveCluster(t, 5)
	for _, s := range c.Servers {
		s.Settings.Config = withMaxFile(s.Settings.Config, 1_000_000)
	}
	app := connect(t, c.start().Servers[0], "app")
	app.create("OLD", 3, "")
	app.publishSized("OLD", 19, 50_000)
	full := servers(app.settled("OLD").Cluster)
	time.Sleep(usageReported)
	for i, replicas := range []int{1, 1, 1, 1, 2, 2, 2} {
		name := fmt.Sprint("NEW", i)
		app.create(name, replicas, "")
		for _, server := range servers(app.settled(name).Cluster) {
			if slices.Contains(full, server) {
				t.Errorf("%s is on %s, which is full", name, server)
			}
		}
	}
}

func TestBackupIsRestoredOnServersWithRoom(t *testing.T) {
	vnet.Test(t, testBackupIsRestoredOnServersWithRoom)
}

func testBackupIsRestoredOnServersWithRoom(t *testing.T) {
	c := reserveCluster(t, 5)
	for _, s := range c.Servers {
		s.Settings.Config = withMaxFile(s.Settings.Config, 1_000_000)
	}
	app := connect(t, c.start().named("n1"), "app")
	app.create("S", 3, "")
	app.publishSized("S", 10, 50_000)
	saved, archive := app.backUp("S")
	app.must("STREAM.DELETE.S", "", nil)
	for _, server := range []string{"n1", "n2"} {
		app.create("ON"+server, 1, on(server))
		app.publishSized("ON"+server, 14, 50_000)
	}
	time.Sleep(usageReported)
	app.create("GROUP", 3, "") // so that n1 and n2 have the fewest groups
	app.restore(saved, archive)
	if info := app.settled("S"); fmt.Sprint(servers(info.Cluster), info.State.Messages) != "[n3 n4 n5] 10" {
		t.Errorf("%v have %d messages", servers(info.Cluster), info.State.Messages)
	}
}

const (
	interestRetention = `,"retention":"interest"`
	sourcesUp         = `,"sources":[{"name":"UP"}]`
)

// awaitRetained publishes to the interest stream UP until a consumer retains its messages, or until none does.
func (c *client) awaitRetained(want bool) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		c.publishSized("UP", 1, 10)
		if retained := c.info("UP").State.Messages; retained > 0 != want {
			return fmt.Errorf("UP retains %d messages", retained)
		}
		return nil
	})
}

// startSourcing starts a cluster in which DOWN on n2 has copied a message from the interest stream UP on n1.
func startSourcing(t *testing.T) (*cluster, *client) {
	t.Helper()
	c := startCluster(t, 3)
	app := connect(t, c.named("n3"), "app")
	app.create("UP", 1, on("n1")+interestRetention)
	app.create("DOWN", 1, on("n2")+sourcesUp)
	app.awaitCopy(app)
	return c, app
}

// awaitCopy publishes to UP until a client sees a message in DOWN.
func (c *client) awaitCopy(downstream *client) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		c.publishSized("UP", 1, 10)
		if downstream.info("DOWN").State.Messages == 0 {
			return errors.New("nothing is copied")
		}
		return nil
	})
}

// mustEventually repeats a request while the cluster elects a leader.
func (c *client) mustEventually(operation, body string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if err := c.call(operation, body, nil); err != nil {
			return err
		}
		return nil
	})
}

func TestConsumerOfASourceGoesWithItWhileAServerIsDown(t *testing.T) {
	for name, test := range map[string]struct{ down, operation, body string }{
		"deletion without the upstream": {"n1", "STREAM.DELETE.DOWN", ""},
		"deletion without its server":   {"n2", "STREAM.DELETE.DOWN", ""},
		"update without the upstream":   {"n1", "STREAM.UPDATE.DOWN", streamConfig("DOWN", 1, on("n2"))},
		"update to an external upstream of the same name": {"n1", "STREAM.UPDATE.DOWN", streamConfig("DOWN", 1,
			on("n2")+`,"sources":[{"name":"UP","external":{"api":"$JS.elsewhere.API"}}]`)},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := startSourcing(t)
				c.named(test.down).Stop()
				app.mustEventually(test.operation, test.body)
				if test.down == "n1" {
					time.Sleep(time.Minute) // no request waits that long for the upstream
					c.named("n1").Start()
					app.settled("UP")
				}
				app.awaitRetained(false)
			})
		})
	}
}

func TestConsumerOfASourceBehindALeafNodeGoesWithItWhileTheHubIsDown(t *testing.T) {
	vnet.Test(t, testConsumerOfASourceBehindALeafNodeGoesWithItWhileTheHubIsDown)
}

func testConsumerOfASourceBehindALeafNodeGoesWithItWhileTheHubIsDown(t *testing.T) {
	const sourcesHub = `,"sources":[{"name":"UP","external":{"api":"$JS.hub.API"}}]`
	c := reserveCluster(t, 2)
	hub, leaf := c.Servers[0], c.Servers[1]
	address := hub.ReserveLeafAddr()
	for _, s := range c.Servers {
		s.Settings.Standalone = true
	}
	hub.Settings.Config = strings.Replace(hub.Settings.Config, "jetstream {", "jetstream { domain: hub,", 1) +
		fmt.Sprintf("leafnodes { listen: %q }", address)
	leaf.Settings.Config = strings.Replace(leaf.Settings.Config, "jetstream {", "jetstream { domain: edge,", 1) +
		fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:app@%s", account: APP}] }`, address)
	hub.Start()
	leaf.Start()
	atLeaf := connect(t, leaf, "app")
	connect(t, hub, "app").create("UP", 1, interestRetention)
	atLeaf.create("DOWN", 1, sourcesHub)
	connect(t, hub, "app").awaitCopy(atLeaf)

	// A stream of the same name continues the consumer.
	hub.Stop()
	atLeaf.must("STREAM.DELETE.DOWN", "", nil)
	atLeaf.create("DOWN", 1, sourcesHub)
	hub.Start()
	atHub := connect(t, hub, "app")
	deletions := atHub.subscribe("$JS.EVENT.ADVISORY.CONSUMER.DELETED.>")
	atHub.awaitCopy(atLeaf)
	time.Sleep(time.Minute)
	if deleted, _, _ := deletions.Pending(); deleted > 0 {
		t.Fatal("the consumer of the new stream was deleted")
	}

	hub.Stop()
	atLeaf.must("STREAM.DELETE.DOWN", "", nil)
	time.Sleep(time.Minute)
	hub.Start()
	connect(t, hub, "app").awaitRetained(false)
}

func TestConsumerOfASourceStaysWhileItsStreamMayReturn(t *testing.T) {
	vnet.Test(t, testConsumerOfASourceStaysWhileItsStreamMayReturn)
}

func testConsumerOfASourceStaysWhileItsStreamMayReturn(t *testing.T) {
	c, app := startSourcing(t)
	expectRetained := func(when string) {
		t.Helper()
		time.Sleep(time.Minute)
		if app.settled("UP").State.Messages == 0 {
			t.Fatalf("UP retains nothing %s", when)
		}
	}
	savedDown, archiveDown := app.backUp("DOWN")
	c.named("n2").Stop()
	app.awaitRetained(true)
	c.named("n1").Stop()
	c.named("n1").Start()
	expectRetained("while the server of DOWN is down")

	savedUp, archiveUp := app.backUp("UP")
	app.must("STREAM.DELETE.DOWN", "", nil)
	app.must("STREAM.DELETE.UP", "", nil)
	app.restore(savedUp, archiveUp)
	expectRetained("between its restore and that of DOWN")

	c.named("n2").Start()
	c.awaitHealthy()
	app.restore(savedDown, archiveDown)
	app.awaitInfo("DOWN", "the retained messages", func(info *api.StreamInfo) bool {
		return info.State.Messages > savedDown.State.Messages
	})
}

// awaitLeaderOtherThan waits until a stream has a leader on another server.
func (c *client) awaitLeaderOtherThan(stream string, s *testcluster.Server) {
	c.t.Helper()
	c.awaitInfo(stream, "a new leader", func(info *api.StreamInfo) bool {
		return info.Cluster.Leader != "" && info.Cluster.Leader != s.Name
	})
}
