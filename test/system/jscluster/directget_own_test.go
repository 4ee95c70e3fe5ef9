//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectOwnWrites puts a key again and again, and gets it in both forms after each put.
func (c *client) expectOwnWrites(pause time.Duration) {
	c.t.Helper()
	for i := range 15 {
		value := fmt.Sprint(c.nc.ConnectedServerName(), pause, i)
		c.storeWords("KV.key", fmt.Sprintf("%x", value))
		time.Sleep(pause)
		for subject, body := range map[string]string{"KV.KV.key": "", "KV": `{"last_by_subj":"KV.key"}`} {
			if got := c.request("$JS.API.DIRECT.GET."+subject, body); got != fmt.Sprintf("%x", value) {
				c.t.Fatalf("get %d through %s has returned an old value", i, c.nc.ConnectedServerName())
			}
		}
	}
}

func TestAConnectionReadsItsOwnConfirmedWrites(t *testing.T) {
	for name, mirror := range map[string]bool{"a distant follower": false, "a distant mirror": true} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				app := connect(t, c.Servers[0], "app")
				if mirror {
					app.create("KV", 1, on("n1")+`,"allow_direct":true`)
					app.createCopy("COPY", "n3", `"mirror":{"name":"KV"},"allow_direct":true,"mirror_direct":true`)
				} else {
					app.create("KV", 3, `,"allow_direct":true`)
					app.lead("KV", "n1")
				}
				time.Sleep(5 * time.Second)
				c.Link(c.Servers[0], c.Servers[2]).SetLatency(100 * time.Millisecond)
				for _, s := range c.Servers {
					for _, pause := range []time.Duration{0, 20 * time.Millisecond} {
						connect(t, s, "app").expectOwnWrites(pause)
					}
				}
			})
		})
	}
}

func TestGetsOfAWriterAreAnsweredWhileAFormerLeaderHangs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[1], "app")
		app.create("KV", 3, `,"allow_direct":true`)
		app.lead("KV", "n1")
		others := c.except("n1")
		for _, s := range others {
			c.Link(c.Servers[0], s).Stall()
			defer c.Link(c.Servers[0], s).Heal()
		}
		time.Sleep(8 * time.Second) // for the election
		for _, s := range others {
			writer, answered := connect(t, s, "app"), 0
			for range 20 {
				writer.storeWords("KV.key", "value")
				if _, err := writer.nc.Request("$JS.API.DIRECT.GET.KV.KV.key", nil, 100*time.Millisecond); err == nil {
					answered++
				}
			}
			if answered < 4 { // a follower spreads them over all replicas that it knows of
				t.Errorf("%d of 20 gets through %s are answered", answered, s.Name)
			}
		}
	})
}

func TestFollowersAnswerTheGetsOfAConnectionThatWritesElsewhereOrHasStoppedWriting(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[1], "app")
		app.create("KV", 3, `,"allow_direct":true`)
		app.create("OTHER", 1, "")
		app.lead("KV", "n1")
		for i, s := range c.Servers {
			c.Link(s, c.Servers[(i+1)%3]).SetLatency(getDistance)
		}
		app.storeWords("KV.key", "value")
		local := 0
		for range 60 {
			app.storeWords("OTHER.x", "other")
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			_, err := app.nc.Request("$JS.API.DIRECT.GET.KV.KV.key", nil, testcluster.Patience)
			check(t, err)
			if time.Since(began) < getDistance {
				local++
			}
		}
		if local == 0 {
			t.Error("the follower has answered none of its own server's gets")
		}
	})
}

func TestAConnectionReadsItsOwnConfirmedWritesThroughAnImportOrALeafNode(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		address := c.Servers[2].ReserveLeafAddr()
		for _, s := range c.Servers {
			s.Settings.Config = strings.NewReplacer(
				"APP { ", `APP { exports: [{service: "KV.>"}, {service: "$JS.API.DIRECT.GET.>"}], `,
				"OTHER { jetstream: enabled, ", `OTHER { imports: [{service: {account: APP, subject: "KV.>"}},
					{service: {account: APP, subject: "$JS.API.DIRECT.GET.>"}}], `).Replace(s.Settings.Config)
		}
		const noDomain = "\ndefault_js_domain: { APP: \"\" }\n"
		c.Servers[2].Settings.Config += noDomain + fmt.Sprintf("leafnodes { listen: %q }", address)
		app := connect(t, c.start().Servers[0], "app")
		app.create("KV", 3, `,"allow_direct":true`)
		app.lead("KV", "n1")
		leaf := c.Add(testcluster.Settings{Standalone: true, Config: accounts + noDomain + fmt.Sprintf(
			`leafnodes { remotes: [{url: "nats://app:app@%s", account: APP}] }`, address)})
		time.Sleep(5 * time.Second)
		c.Link(c.Servers[0], c.Servers[1]).SetLatency(100 * time.Millisecond)
		connect(t, c.Servers[2], "other").expectOwnWrites(0)
		connect(t, leaf, "app").expectOwnWrites(0)
	})
}
