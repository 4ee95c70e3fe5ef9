//go:build integration

package jscluster

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func TestDoctorDoesNotCallTheConsumerOfAnOfflineMQTTDeviceStuck(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		addr := freeport.Addr(t)
		s := startAlertSite(t, 1, func(s *alertSite) {
			s.add("mqtt { listen: %q, no_auth_user: app, max_ack_pending: 1 }", addr)
		})
		device := mqtt.Open(t, addr, 4, mqtt.Connect{ID: "device", Resume: true})
		device.Subscribe("news", 1)
		sender := mqtt.Open(t, addr, 4, mqtt.Connect{ID: "sender"})
		for range 3 {
			sender.Publish(mqtt.Packet{Topic: "news", Payload: "x", QoS: 1})
		}
		device.Receive("news", "x")
		check(t, device.Conn.Close())
		for range 30 {
			time.Sleep(time.Minute)
			s.expectWarning("")
		}
	})
}
