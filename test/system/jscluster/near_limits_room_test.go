//go:build integration

package jscluster

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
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

// awaitReplicaOnN3 waits until n3 has all messages of S, which it needs to lead.
func (c *client) awaitReplicaOnN3() {
	c.t.Helper()
	c.awaitInfo("S", "three replicas", func(info *api.StreamInfo) bool { return len(servers(info.Cluster)) == 3 })
	c.leadWhenReady("S", "n3")
}

func TestTieredFollowerKeepsLessThanKeepLocalToCatchUp(t *testing.T) {
	t.Parallel()
	c, app := startCrowdedFollower(t, s3test.NewFake(t), "16GB", 3)
	crowded := c.named("n3")
	app.publishSized("OTHER", 5*perMiB, largeMessage)
	crowded.Stop()
	app.storeTiered("S", 8*perMiB)
	crowded.Start()
	app.awaitReplicaOnN3()
	app.settled("OTHER")
	app.storeTiered("OTHER", perMiB)
}

func TestNewTieredReplicaKeepsLessThanKeepLocalOnACrowdedServer(t *testing.T) {
	t.Parallel()
	_, app := startCrowdedFollower(t, s3test.NewFake(t), "16GB", 1)
	app.publishSized("OTHER", 5*perMiB, largeMessage)
	app.storeTiered("S", 8*perMiB)
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
	app.awaitReplicaOnN3()
	app.storeTiered("OTHER", perMiB)
}

func TestTieredStreamIsRestoredOnACrowdedServer(t *testing.T) {
	t.Parallel()
	_, app := startTieredOn(t, s3test.NewFake(t), 1, 16<<20, "16GB")
	app.create("S", 1, inStore("cold"))
	app.storeTiered("S", 8*perMiB)
	saved, archive := app.backUp("S")
	app.must("STREAM.DELETE.S", "", nil)
	app.create("OTHER", 1, "")
	app.storeTiered("OTHER", 14*perMiB)
	app.restore(saved, archive)
	app.awaitMessages("S", 8*perMiB)
}

func TestTieredStoreGivesItsRoomToOtherStreams(t *testing.T) {
	t.Parallel()
	_, app := startTieredOn(t, s3test.NewFake(t), 1, 16<<20, "16GB")
	app.create("S", 1, inStore("cold"))
	app.publishSized("S", 7*perMiB, largeMessage)
	app.create("OTHER", 1, "")
	app.storeTiered("OTHER", 14*perMiB)
}

// throttleUploadsOfN3 lets so many uploads of n3 succeed, and all other requests.
func throttleUploadsOfN3(after int64) s3test.Fault {
	var uploads atomic.Int64
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/n3/") && uploads.Add(1) > after {
			s3test.Throttle(w, r, next)
			return
		}
		next.ServeHTTP(w, r)
	}
}

func TestTieredReplicaThatDoesNotFitTakesNoRoomDuringAnOutage(t *testing.T) {
	t.Parallel()
	for name, replicas := range map[string]int{"new": 1, "returning": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fake := s3test.NewFake(t)
			c, app := startCrowdedFollower(t, fake, "1MB", replicas)
			crowded := c.named("n3")
			fake.Fail(throttleUploadsOfN3(0))
			if replicas == 1 {
				app.storeTiered("S", 10*perMiB)
				app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
			} else {
				crowded.Stop()
				app.storeTiered("S", 10*perMiB)
				crowded.Start()
			}
			crowded.Log.Await(followerStopped)
			app.settled("OTHER")
			app.publishSized("OTHER", 7*perMiB-1, largeMessage)

			app.must("STREAM.PURGE.OTHER", `{"keep":72}`, nil)
			fake.Fail(nil)
			app.awaitReplicaOnN3()
		})
	}
}

func TestTieredReplicaTakesLittleRoomIfAnOutageBeginsDuringItsCopy(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	c, app := startCrowdedFollower(t, fake, "1MB", 1)
	app.must("STREAM.PURGE.OTHER", `{"keep":32}`, nil) // 4 MiB
	app.storeTiered("S", 16*perMiB)
	fake.Fail(throttleUploadsOfN3(3))
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
	c.named("n3").Log.Await(followerStopped)
	app.publishSized("OTHER", 7*perMiB, largeMessage) // less keep_local, eight objects, a batch and the last message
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

func TestTieredRestoreThatFitsGoesOnWhileItsBucketHangs(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	_, app := startTieredOn(t, fake, 1, 16<<20, "16GB")
	app.create("S", 1, inStore("cold"))
	app.publishSized("S", 7*perMiB, largeMessage)
	saved, archive := app.backUp("S")
	app.must("STREAM.DELETE.S", "", nil)
	app.create("OTHER", 1, "")
	app.storeTiered("OTHER", 8*perMiB)

	// The writer would like the store to upload, and its client gives up after five seconds.
	fake.Fail(s3test.Hang)
	defer fake.Fail(nil)
	began := time.Now()
	app.restore(saved, archive)
	if took := time.Since(began); took >= 10*time.Second {
		t.Fatalf("the restore took %v", took)
	}
	app.awaitMessages("S", 7*perMiB)
}

func TestTieredFollowersTakeAMessageForWhichNoUploadMakesRoom(t *testing.T) {
	t.Parallel()
	_, app := startTieredOn(t, s3test.NewFake(t), 3, 16<<20, "16GB", "max_payload: 4MB\n")
	app.create("S", 3, inStore("cold"))
	app.leadWhenReady("S", "n1")
	for stream, server := range map[string]string{"TWO": "n2", "THREE": "n3"} {
		app.create(stream, 1, on(server))
		app.publishSized(stream, 13*perMiB, largeMessage)
	}
	app.publishSized("S", 1, 7<<19) // 3.5 MiB
	app.must("STREAM.PURGE.S", "", nil)
	app.storeTiered("S", 1)
}

func TestTieredFollowerCatchesUpWithALeaderThatNeedsItToCommit(t *testing.T) {
	t.Parallel()
	c, app := startCrowdedFollower(t, s3test.NewFake(t), "16GB", 3)
	c.named("n3").Stop()
	app.storeTiered("S", 28*perMiB) // more than the room and the overdraft, and less than the Raft log keeps
	c.named("n2").Stop()
	c.named("n1").Stop()
	c.named("n2").Start()
	c.named("n3").Start()
	app = connect(t, c.named("n2"), "app")
	app.awaitLeaderOtherThan("S", c.named("n1"))
	app.storeTiered("S", 1)
	app.awaitMessages("S", 28*perMiB+1)
}
