//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/s3test"
)

// A server starts its streams at the same time. The more it has, the longer some of them are not served yet.
func TestReturningFollowerLeavesTheRoomOfStreamsThatAreNotServedYet(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"main", "cold"} {
		for _, others := range []int{1, 72} {
			t.Run(fmt.Sprintf("%s beside %d", store, others), func(t *testing.T) {
				t.Parallel()
				fake := s3test.NewFake(t)
				c, app := startTieredOn(t, fake, 3, 16<<20, "1MB")
				fake.Fail(throttleUploadsOfN3(0))
				app.create("S", 3, inStore(store))
				app.leadWhenReady("S", "n1")
				for i := range others {
					name := fmt.Sprint("OTHER", i)
					app.create(name, 1, on("n3"))
					app.publishSized(name, 9*perMiB/others, largeMessage)
				}
				crowded := c.named("n3")
				crowded.Stop()
				app.storeTiered("S", 10*perMiB)
				crowded.Start()
				crowded.Log.Await(followerStopped)
				for i := range others {
					app.settled(fmt.Sprint("OTHER", i))
				}
				app.publishSized("OTHER0", 7*perMiB-1, largeMessage)
			})
		}
	}
}

func TestStreamOfAnAccountWithoutJetStreamTakesNoRoomAfterARestart(t *testing.T) {
	t.Parallel()
	c, app := startTieredOn(t, s3test.NewFake(t), 3, 16<<20, "1MB")
	crowded := c.named("n3")
	other := connect(t, c.named("n1"), "other")
	other.create("UNSERVED", 1, on("n3"))
	other.publishSized("UNSERVED", 9*perMiB, largeMessage)
	app.create("S", 1, on("n3"))

	crowded.Stop()
	crowded.Settings.Config = strings.Replace(crowded.Settings.Config, "OTHER { jetstream: enabled,", "OTHER {", 1)
	crowded.Start()
	app.settled("S")
	app.storeTiered("S", 15*perMiB)
}
