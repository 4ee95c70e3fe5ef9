//go:build integration

package jscluster

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/s3test"
)

// These tests check that a tiered stream leaves room to the other streams of a server.

const (
	// perMiB is the number of large messages in a MiB.
	perMiB = 1 << 20 / largeMessage

	followerStopped = "Replica has stopped and will resume when there is room"
)

// startCrowdedFollower starts servers with a max_file of 16 MiB. n1 leads the tiered stream S, and n3 has 9 MiB in
// OTHER.
func startCrowdedFollower(t *testing.T, fake *s3test.Fake, keepLocal string, replicas int) (*swapCluster, *client) {
	t.Helper()
	c, app := startTieredOn(t, fake, 3, 16<<20, keepLocal)
	if replicas == 1 {
		app.create("S", 1, on("n1")+inStore("cold"))
	} else {
		app.create("S", replicas, inStore("cold"))
		app.leadWhenReady("S", "n1")
	}
	app.create("OTHER", 1, on("n3"))
	app.publishSized("OTHER", 9*perMiB, largeMessage)
	return c, app
}

func TestTieredFollowerThatWouldUploadNothingTakesNoRoom(t *testing.T) {
	t.Parallel()
	c, app := startCrowdedFollower(t, s3test.NewFake(t), "16GB", 3)
	crowded := c.named("n3")
	crowded.Stop()
	app.storeTiered("S", 8*perMiB)
	crowded.Start()
	crowded.Log.Await(followerStopped)
	app.settled("OTHER")
	app.publishSized("OTHER", 6*perMiB, largeMessage)
}

func TestNewTieredReplicaThatWouldUploadNothingTakesNoRoom(t *testing.T) {
	t.Parallel()
	c, app := startCrowdedFollower(t, s3test.NewFake(t), "16GB", 1)
	app.storeTiered("S", 8*perMiB)
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
	c.named("n3").Log.Await(followerStopped)
	app.publishSized("OTHER", 6*perMiB, largeMessage)
}

func TestNewTieredReplicaLeavesAQuarterDuringAnOutage(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	c, app := startCrowdedFollower(t, fake, "1MB", 1)
	fake.Fail(s3test.Throttle)
	app.storeTiered("S", 10*perMiB)
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
	c.named("n3").Log.Await(followerStopped)
	app.publishSized("OTHER", 4*perMiB-2, largeMessage)
}

func TestTieredFollowerStopsAtMaxFileWhileItsBucketHangs(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	c, app := startCrowdedFollower(t, fake, "1MB", 3)
	fake.Fail(s3test.Hang)
	defer fake.Fail(nil)
	app.storeTiered("S", 10*perMiB)
	c.named("n3").Log.Await(followerStopped)
	// The follower must not give up waiting either, so the other stream is tried for a while.
	for end := time.Now().Add(7 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		app.publishSized("OTHER", 1, 10)
	}
}

func TestTieredRestoreThatDoesNotFitLeavesTheRoomToPublishers(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	_, app := startTieredOn(t, fake, 1, smallMaxFile, "1MB")
	app.create("S", 1, inStore("cold"))
	app.storeTiered("S", 2*perMiB)
	saved, archive := app.backUp("S")
	app.must("STREAM.DELETE.S", "", nil)
	app.create("OTHER", 1, "")
	app.storeTiered("OTHER", 3*perMiB+2)

	body, err := json.Marshal(saved)
	check(t, err)
	var accepted api.RestoreResponse
	app.must("STREAM.RESTORE.S", string(body), &accepted)
	outcome := make(chan string, 1)
	go func() {
		var response string
		for _, chunk := range append(slices.Collect(slices.Chunk(archive, 512<<10)), nil) {
			m, err := app.nc.Request(accepted.DeliverSubject, chunk, time.Minute)
			if err != nil {
				response = err.Error()
				break
			}
			response = string(m.Data)
			if response != "" {
				break
			}
		}
		outcome <- response
	}()
	for {
		select {
		case response := <-outcome:
			if !strings.Contains(response, "insufficient resources") {
				t.Fatalf("the restore got %s", response)
			}
			return
		case <-time.After(20 * time.Millisecond):
			app.publishSized("OTHER", 1, 10)
		}
	}
}
