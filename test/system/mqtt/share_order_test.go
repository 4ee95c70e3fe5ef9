//go:build integration

package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// receiveNumbered acknowledges the messages of publishNumbered, and checks their order.
func receiveNumbered(t *testing.T, c *Client, count int) {
	t.Helper()
	for i := range count {
		p := c.Expect(PUBLISH)
		if number, _, _ := strings.Cut(p.Payload, " "); number != fmt.Sprint(i) {
			t.Fatalf("got message %s, want %d", number, i)
		}
		c.Acknowledge(p)
	}
}

func TestOnlyMemberGetsItsJobsInOrderWhenItReturns(t *testing.T) {
	const jobs = 3 * memberWindow
	for _, receiveMaximum := range []uint16{5, memberWindow} {
		t.Run(fmt.Sprint("Receive Maximum ", receiveMaximum), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				places := inOneCluster(t, "")
				request := Connect{ID: "worker", Resume: true, Props: Properties{
					ReceiveMaximum: &receiveMaximum, SessionExpiryInterval: new(uint32(600)),
				}}
				member := joinJobs(t, places.near, 1, request)
				publishNumbered(Open(t, places.near, 4, Connect{}), "jobs", jobs, 0)
				time.Sleep(time.Second)
				must(t, member.Conn.Close())
				time.Sleep(time.Second)
				receiveNumbered(t, Open(t, places.far, 5, request), jobs)
			})
		})
	}
}

func TestOnlyMemberGetsALargeBacklogInOrderOverASlowLink(t *testing.T) {
	const jobs, size = 130, 250_000 // more than a server keeps in memory, and than the window
	vnet.Test(t, func(t *testing.T) {
		places := acrossALeafNode(t)
		member := joinJobs(t, places.far, 1, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
		places.link().SetLatency(100 * time.Millisecond)
		publishNumbered(Open(t, places.near, 4, Connect{}), "jobs", jobs, size)
		time.Sleep(2 * time.Second)
		places.link().Narrow(1_500_000)
		receiveNumbered(t, member, jobs)
	})
}

func TestPurgeOfALargeBacklogDoesNotHoldUpLaterJobs(t *testing.T) {
	const jobs, size = 150, 500_000
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", "")
		member := joinJobs(t, addr, 1, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
		pub := Open(t, addr, 4, Connect{})
		publishNumbered(pub, "jobs", jobs, size)
		time.Sleep(time.Second)
		must(t, streamsOf(t, s.Connect()).PurgeStream("$MQTT_msgs"))
		pub.Publish(at(1, "jobs", "later"))
		began := time.Now()
		for p := member.Expect(PUBLISH); p.Payload != "later"; p = member.Expect(PUBLISH) {
			member.Acknowledge(p)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the later job has needed %v", took)
		}
	})
}
