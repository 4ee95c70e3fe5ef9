//go:build integration

package jscluster

import (
	"strings"
	"testing"
	"time"
)

// withSplitter adds a transform that makes a message of each word on S.words.
func withSplitter(c *cluster) {
	for _, s := range c.Servers {
		s.Drivers.Transform = append(s.Drivers.Transform, wordSplitter{})
		s.Settings.Config += `transforms: [{name: words, driver: words, on: publish, subjects: "S.words"}]` + "\n"
	}
}

func TestASplitMessageWaitsInItsPlaceWhileTheStoreIsDown(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		var want []string
		for _, s := range site.Servers {
			site.app = connect(t, s, "app")
			watched := site.app.subscribe("S.words")
			site.set(refusesAll)
			site.send("S.x", "1", "2")
			site.send("S.words", "3 4")
			site.send("S.x", "5")
			if got := string(site.app.next(watched).Data) + string(site.app.next(watched).Data); got != "34" {
				t.Errorf("the subscriber has got %s", got)
			}
			site.set(noFault)
			want = append(want, "1", "2", "3", "4", "5")
			site.app.awaitPayloads("S", want...)
			if n, _, _ := watched.Pending(); n > 0 {
				t.Errorf("the subscriber has %d further messages", n)
			}
			site.expectNothingWaits(0)
		}

		site.set(refusesAll)
		site.send("S.x", "6", "7")
		if got := site.app.request("S.words", "not stored"); !strings.Contains(got, "10077") {
			t.Errorf("a JetStream publish got %s", got)
		}
		site.set(noFault)
		site.app.awaitPayloads("S", append(want, "6", "7")...)
	}, withSplitter)
}

func TestASplitMessageIsDroppedAsAWholeFromAFullQueue(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		word := strings.Repeat("x", 20<<10)
		site.set(refusesAll)
		site.send("S.x", "1", word, word)
		promptly(t, 6*time.Second, "a publisher", func() { site.send("S.words", word+" "+word) })
		site.set(noFault)
		site.app.awaitPayloads("S", "1", word, word)
		site.expectNothingWaits(1)
	}, withSplitter, withSmallQueues)
}
