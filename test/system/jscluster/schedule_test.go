//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestCancelledScheduleStaysCancelledWithoutItsCancellation(t *testing.T) {
	schedule := func(name string) *nats.Msg {
		return &nats.Msg{Subject: "S." + name, Data: []byte(name), Header: nats.Header{
			"Nats-Schedule":        {"@at " + time.Now().Add(time.Minute).Format(time.RFC3339)},
			"Nats-Schedule-Target": {"S.out"},
		}}
	}
	test := func(t *testing.T, servers int, pipelined, expires bool) {
		c := reserveCluster(t, servers)
		c.Servers[0].Settings.Standalone = servers == 1
		app := connect(t, c.start().Servers[0], "app")
		app.must("STREAM.CREATE.S", streamConfig("S", servers, `,"allow_msg_schedules":true,"allow_msg_ttl":true`), nil)
		_, err := app.PublishMsg(app.ctx, schedule("kept"))
		check(t, err)
		check(t, app.nc.PublishMsg(schedule("cancelled")))
		if !pipelined {
			time.Sleep(time.Second)
		}
		cancellation := nats.NewMsg("S.cancelled")
		if expires {
			cancellation.Header.Set("Nats-TTL", "1s")
		}
		ack, err := app.PublishMsg(app.ctx, cancellation)
		check(t, err)
		if !expires {
			app.must("STREAM.MSG.DELETE.S", fmt.Sprintf(`{"seq":%d}`, ack.Sequence), nil)
		}
		time.Sleep(3 * time.Second)
		if servers == 1 {
			c.Servers[0].Kill()
			app = connect(t, c.start().Servers[0], "app")
		} else {
			app.stepDown("S")
		}
		time.Sleep(time.Minute)
		if state := app.info("S").State; state.Messages != 1 || state.LastSeq != ack.Sequence+1 {
			t.Errorf("want one message, from the schedule that was kept: %+v", state)
		}
	}
	for _, servers := range []int{1, 3} {
		for _, pipelined := range []bool{false, true} {
			for _, expires := range []bool{false, true} {
				name := fmt.Sprintf("%d servers, pipelined %t, expires %t", servers, pipelined, expires)
				t.Run(name, func(t *testing.T) {
					vnet.Test(t, func(t *testing.T) { test(t, servers, pipelined, expires) })
				})
			}
		}
	}
}
