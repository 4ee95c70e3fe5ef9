//go:build integration

package mqtt

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startWithEvents starts a cluster with one server for each list of transforms, and returns their MQTT addresses.
func startWithEvents(t *testing.T, slow stalled, transforms ...string) (cluster *testcluster.Cluster, addrs []string) {
	cluster = testcluster.Start(t, testcluster.Options{})
	var routes []string
	for range transforms {
		routes = append(routes, cluster.Reserve().RouteURL())
	}
	for i, s := range cluster.Servers {
		config, addr := mqttConfig(t, "", "")
		addrs = append(addrs, addr)
		s.Drivers = new(testcluster.Drivers())
		s.Drivers.Transform = append(s.Drivers.Transform, slow)
		s.Settings = testcluster.Settings{
			Config: config + "client_events: [connect, disconnect]\ntransforms: [" + transforms[i] + "]", Routes: routes,
		}
		s.Start()
	}
	for _, addr := range addrs {
		openWhenReady(t, func() string { return addr }, 4, Connect{})
	}
	return cluster, addrs
}

// nextEventsOf returns the next events of a device, as their types and whether they say that it was replaced.
func nextEventsOf(t *testing.T, events *nats.Subscription, clientID string, count int) (got []string) {
	t.Helper()
	for len(got) < count {
		var e clientEvent
		must(t, json.Unmarshal(nextMessage(t, events).Data, &e))
		if e.ClientID == clientID {
			got = append(got, fmt.Sprint(e.Type, " ", e.Replaced))
		}
	}
	return got
}

func TestFailedTakeoverEndsWithADisconnect(t *testing.T) {
	for name, server := range map[string]int{"on the same server": 0, "on another server": 1} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				cluster, addrs := startWithEvents(t, nil, "", "")
				nc := cluster.Servers[0].Connect()
				events := subscribe(t, nc, "$CLIENT.>")
				Open(t, addrs[0], 5, persistent("device"))
				js, err := nc.JetStream()
				must(t, err)
				info, err := js.StreamInfo("$MQTT_sess")
				must(t, err)
				info.Config.MaxMsgSize = 10
				_, err = js.UpdateStream(&info.Config)
				must(t, err)
				if Dial(t, addrs[server], 5).Connect(persistent("device")).Code == 0 {
					t.Fatal("the second connection is accepted")
				}
				equal(t, "events", nextEventsOf(t, events, "device", 4),
					[]string{"connect false", "disconnect true", "connect false", "disconnect false"})
			})
		})
	}
}

// The old server is a second late, as it is when a crowd leaves.
func TestDeviceThatMovesToAnotherServerStaysInOrder(t *testing.T) {
	script := filepath.Join(t.TempDir(), "online.js")
	must(t, os.WriteFile(script, []byte(`export default (msg, ctx) => {
		if (msg.json().client_id !== "device") return;
		if (msg.json().type === "disconnect") for (let i = 0; i < 300; i++) ctx.publish("crowd", "");
		ctx.publish("online", msg.data);
	}`), 0o600))
	online := fmt.Sprintf(`{name: online, script: %q, on: publish, subjects: "$CLIENT.>"
		grants {publish: [online, crowd]}}`, script)
	for late, selection := range map[string]string{
		"event":       `on: publish, subjects: "$CLIENT.DISCONNECT"`,
		"publication": `on: deliver, subjects: crowd`,
	} {
		t.Run("with a late "+late, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				resume := make(stalled)
				slow := `{name: slow, driver: stalled, timeout: 1m, ` + selection + `}, `
				cluster, addrs := startWithEvents(t, resume, slow+online, online)
				s := cluster.Servers[0]
				subscribe(t, s.Connect(), "crowd")
				changes := subscribe(t, s.Connect(), "online")
				Open(t, addrs[0], 5, Connect{ID: "device"}).Disconnect()
				time.AfterFunc(time.Second, func() { close(resume) })
				Open(t, addrs[1], 5, Connect{ID: "device"})
				equal(t, "changes", nextEventsOf(t, changes, "device", 3),
					[]string{"connect false", "disconnect false", "connect false"})
			})
		})
	}
}

// The old server has hung. When it goes on, it sees the end of the connection before the news from the others.
func TestLateDisconnectSaysThatTheDeviceHasMoved(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		cluster, addrs := startWithEvents(t, nil, "", "", "")
		hung := cluster.Servers[0]
		links := []*vnet.Link{cluster.Link(hung, cluster.Servers[1]), cluster.Link(hung, cluster.Servers[2])}
		events := subscribe(t, hung.Connect(), "$CLIENT.DISCONNECT")
		old := Open(t, addrs[0], 5, Connect{ID: "device"})
		for _, l := range links {
			l.Stall()
		}
		openWhenReady(t, func() string { return addrs[1] }, 5, Connect{ID: "device"})
		old.Disconnect()
		synctest.Wait()
		for _, l := range links {
			l.Heal()
		}
		equal(t, "event", nextEventsOf(t, events, "device", 1), []string{"disconnect true"})
	})
}

func TestShutdownStoresSessionsWhoseEventsAreStalled(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const slow = `{name: slow, driver: stalled, timeout: 1m, on: publish, subjects: "$CLIENT.>"}`
		cluster, addrs := startWithEvents(t, make(stalled), slow, "", "")
		wills := subscribe(t, cluster.Servers[1].Connect(), "will")
		Open(t, addrs[0], 5, Connect{ID: "device", Will: new(at(0, "will", "gone"))})
		cluster.Servers[0].Stop()
		equal(t, "will", string(nextMessage(t, wills).Data), "gone")
	})
}
