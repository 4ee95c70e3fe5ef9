//go:build integration

package mqtt

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wrongclock"
)

func TestKeepAliveAndSessionExpiryIgnoreTheClock(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		config, addr := mqttConfig(t, "", "")
		wall := new(wrongclock.Clock)
		c := testcluster.Start(t, testcluster.Options{Clock: wall})
		c.Add(testcluster.Settings{Standalone: true, Config: config})
		session := Connect{ID: "away", Resume: true, Props: expiresAfter(20)}
		visit := func() (present bool) {
			client, present := openWhenReady(t, func() string { return addr }, 5, session)
			client.Disconnect()
			time.Sleep(time.Second)
			return present
		}
		visit()
		quiet := Open(t, addr, 4, Connect{KeepAlive: 10})
		time.Sleep(9 * time.Second)
		quiet.Ping()
		wall.Set(time.Hour)
		time.Sleep(8 * time.Second)
		quiet.Ping()
		equal(t, "present after 18 s", visit(), true)

		wall.Set(0)
		time.Sleep(21 * time.Second)
		equal(t, "present after 22 s", visit(), false)
		quiet.ExpectClosed()
	})
}

func TestAnAbsentSessionGetsMessagesAfterTheirStreamHasComeBackEmpty(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		js, err := c.Servers[0].Connect().JetStream()
		must(t, err)
		info, err := js.StreamInfo("$MQTT_msgs")
		must(t, err)
		must(t, js.DeleteStream(info.Config.Name))
		info.Config.Storage = nats.MemoryStorage
		_, err = js.AddStream(&info.Config)
		must(t, err)
		absent := device(t, addrs[0], 4, false)
		absent.Subscribe("a", 1)
		absent.Disconnect()
		for _, s := range c.Servers {
			s.Stop()
		}
		for _, s := range c.Servers {
			s.Start()
		}
		js, err = c.Servers[0].Connect().JetStream()
		must(t, err)
		poll.Until(t, func() error { return js.PurgeStream(info.Config.Name) }) // it needs a leader
		publisher, _ := openWhenReady(t, func() string { return addrs[0] }, 4, Connect{})
		publisher.Publish(at(1, "a", "kept"))
		device(t, addrs[0], 4, true).Receive("a", "kept")
	})
}
