//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAHoldDefersRequestsOfServicesInOrderUpToTheLimit(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const fitting = 64 // of 128 KiB
		_, app, leader := startReplicated(t)
		acks := app.subscribe("ack.*")
		service, err := app.server.Node().Broker().NewService(broker.ServiceOptions{Name: "requester"})
		check(t, err)
		defer service.Close()
		request := []byte(`{"id":"1","account":"APP","subjects":["S.>"]}`)
		check(t, connect(t, leader, "sys").nc.Publish(hold.Subject, request))
		time.Sleep(100 * time.Millisecond)
		body := make([]byte, 128<<10)
		for n := 1; n <= fitting+1; n++ {
			request := []broker.Outgoing{{Subject: []byte("S.x"), Reply: fmt.Append(nil, "ack.", n), Body: body}}
			check(t, service.Send("APP", request))
			if request[0].Reached != (n <= fitting) {
				t.Fatalf("request %d is accepted: %v", n, request[0].Reached)
			}
		}
		for range fitting {
			ack := app.next(acks)
			if !strings.Contains(string(ack.Data), `"seq":`+strings.TrimPrefix(ack.Subject, "ack.")+"}") {
				t.Fatalf("got %s on %s", ack.Data, ack.Subject)
			}
		}
		app.awaitMessages("S", fitting)
	})
}
