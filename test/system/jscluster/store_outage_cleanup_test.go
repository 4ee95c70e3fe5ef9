//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func TestADeletionOfAConsumerThatHasMetAnOutageLeavesItsNameUsable(t *testing.T) {
	for _, fault := range []storeFault{refusesAll, losesConfirmation} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
				failDeletion := func() {
					site.set(fault)
					for range 2 {
						if err := site.app.DeleteConsumer(site.app.ctx, "S", "C"); err == nil {
							t.Fatal("the deletion is confirmed during the outage")
						}
					}
					site.set(noFault)
					time.Sleep(3 * time.Second)
				}
				site.app.putDurable("C", "")
				failDeletion()
				site.app.putDurable("C", "")
				site.send("S.x", "1")
				if got := site.app.request("$JS.API.CONSUMER.MSG.NEXT.S.C", ""); got != "1" {
					t.Errorf("the new consumer delivers %q", got)
				}
				failDeletion()
				stream, err := site.app.Stream(site.app.ctx, "S")
				check(t, err)
				if n := stream.CachedInfo().State.Consumers; n != 0 {
					t.Errorf("%d consumers are left", n)
				}
			})
		})
	}
}

func TestAWillOutlastsAnOutageUnlessItsDeviceReturnsFirst(t *testing.T) {
	for _, servers := range []int{1, 3} {
		for _, keepsSession := range []bool{false, true} {
			t.Run(fmt.Sprint(servers, " ", keepsSession), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { leaveDuringOutage(t, servers, keepsSession) })
			})
		}
	}
}

func leaveDuringOutage(t *testing.T, servers int, keepsSession bool) {
	address := freeport.Addr(t)
	site := startOutageSite(t, servers, "", func(c *cluster) {
		const block = "mqtt { listen: %q, no_auth_user: app, stream_replicas: 1 }\n" // so they are in the shared store
		c.Servers[0].Settings.Config += fmt.Sprintf(block, address)
	})
	open := func(id string) *mqtt.Client {
		will := &mqtt.Packet{Topic: "status/" + id, Payload: "offline", QoS: 1, Retain: true}
		return mqtt.Open(t, address, 4, mqtt.Connect{ID: id, Resume: keepsSession, Will: will})
	}
	watcher := mqtt.Open(t, address, 4, mqtt.Connect{ID: "watcher"})
	watcher.Subscribe("status/#", 1)
	gone, returning := open("gone"), open("returning")

	site.set(refusesReads)
	gone.Conn.Close()
	returning.Conn.Close()
	time.Sleep(17 * time.Second) // the wills are tried every 8 s by then
	site.set(noFault)
	time.Sleep(2 * time.Second)
	open("returning").Publish(mqtt.Packet{Topic: "status/returning", Payload: "online", QoS: 1, Retain: true})
	time.Sleep(20 * time.Second)

	late := mqtt.Open(t, address, 4, mqtt.Connect{ID: "late"})
	late.Subscribe("status/#", 1)
	open("last").Publish(mqtt.Packet{Topic: "status/last", Payload: "online", QoS: 1})
	for name, c := range map[string]*mqtt.Client{"the watcher": watcher, "a late subscriber": late} {
		latest := make(map[string]string)
		for latest["status/last"] == "" {
			p := c.Expect(mqtt.PUBLISH)
			latest[p.Topic] = p.Payload
			c.Acknowledge(p)
		}
		if latest["status/gone"] != "offline" || latest["status/returning"] != "online" {
			t.Errorf("%s has %v", name, latest)
		}
	}
}
