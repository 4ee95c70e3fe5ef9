//go:build integration

package mqtt

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// settleTime is virtual, and above the time in which a cluster gives a server up.
const settleTime = 2 * time.Minute

// startWithList starts servers that keep the cookbook's list of devices.
func startWithList(t *testing.T, servers int) (*testcluster.Cluster, []string) {
	script := filepath.Join(t.TempDir(), "online.js")
	must(t, os.WriteFile(script, []byte(`export default (msg, ctx) => {
		const e = msg.json();
		if (!e.client_id?.startsWith("device") || e.replaced) return;
		ctx.publish("online." + ctx.topicLevel(e.client_id), e.type === "connect" ? "on" : "", { retain: true });
	}`), 0o600))
	online := fmt.Sprintf(`{name: online, script: %q, on: publish, subjects: "$CLIENT.>"
		grants {publish: "online.*"}}`, script)
	if servers > 1 {
		return startWithEvents(t, nil, online, online, online)
	}
	config, addr := mqttConfig(t, "", "")
	cluster := testcluster.Start(t, testcluster.Options{})
	cluster.Add(testcluster.Settings{
		Standalone: true, Config: config + "client_events: [connect, disconnect]\ntransforms: [" + online + "]",
	})
	return cluster, []string{addr}
}

// listed returns the topics of the list.
func listed(t *testing.T, addr string) map[string]bool {
	watcher, _ := openWhenReady(t, func() string { return addr }, 5, Connect{ID: "watcher"})
	defer watcher.Disconnect()
	watcher.Subscribe("online/+", 0)
	time.Sleep(time.Second)
	watcher.Send(Packet{Type: PINGREQ})
	topics := make(map[string]bool)
	for p := watcher.Next(); p.Type == PUBLISH; p = watcher.Next() {
		topics[p.Topic] = true
	}
	return topics
}

func openDevices(t *testing.T, addr string) []*Client {
	return []*Client{
		Open(t, addr, 4, Connect{ID: "device:clean"}),
		Open(t, addr, 5, persistent("device:persistent")),
		Open(t, addr, 5, Connect{ID: "device:will", Will: new(at(1, "will", "gone"))}),
		Open(t, addr, 4, Connect{ID: "device:returning"}),
	}
}

func TestListHasTheConnectedDevicesAfterServersHaveEnded(t *testing.T) {
	killFirst := func(all []*testcluster.Server) { all[0].Kill() }
	restartAll := func(end func(*testcluster.Server)) func([]*testcluster.Server) {
		return func(all []*testcluster.Server) {
			for i := range all {
				end(all[len(all)-1-i]) // the devices' server stops without a quorum
			}
			for _, s := range all {
				s.Start()
			}
		}
	}
	for name, c := range map[string]struct {
		servers int
		end     func([]*testcluster.Server)
	}{
		"a single server crashes": {1, restartAll((*testcluster.Server).Kill)},
		"one server stays away":   {3, killFirst},
		"all servers crash":       {3, restartAll((*testcluster.Server).Kill)},
		"all servers stop":        {3, restartAll((*testcluster.Server).Stop)},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				cluster, addrs := startWithList(t, c.servers)
				last := addrs[len(addrs)-1]
				openDevices(t, addrs[0])
				time.Sleep(time.Second)
				equal(t, "devices before", len(listed(t, last)), 4)
				c.end(cluster.Servers)
				openWhenReady(t, func() string { return last }, 4, Connect{ID: "device:returning"})
				time.Sleep(settleTime)
				equal(t, "the list", listed(t, last), map[string]bool{"online/device:returning": true})
			})
		})
	}
}

func TestServerThatWasGivenUpClosesItsConnections(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		cluster, addrs := startWithList(t, 3)
		lost := cluster.Servers[0]
		links := []*vnet.Link{cluster.Link(lost, cluster.Servers[1]), cluster.Link(lost, cluster.Servers[2])}
		devices := openDevices(t, addrs[0])
		events := subscribe(t, cluster.Servers[1].Connect(), "$CLIENT.DISCONNECT")
		partition := func(d time.Duration) {
			for _, l := range links {
				l.Cut()
			}
			time.Sleep(d)
			for _, l := range links {
				l.Heal()
			}
			time.Sleep(settleTime)
		}
		partition(3 * time.Second)
		for _, device := range devices {
			device.Ping()
		}
		partition(settleTime)
		var e struct{ Cause, Server string }
		must(t, json.Unmarshal(nextMessage(t, events).Data, &e))
		equal(t, "event", e.Cause+" "+e.Server, "server_lost "+lost.Name)
		for _, device := range devices {
			for _, err := device.Read(); err == nil; _, err = device.Read() { // a DISCONNECT may come first
			}
		}
		for range 2*len(devices) - 1 { // the cluster and the server each report every device
			var e struct {
				Cause    string
				Replaced bool
			}
			must(t, json.Unmarshal(nextMessage(t, events).Data, &e))
			equal(t, "cause, and whether it is replaced", fmt.Sprint(e.Cause, " ", e.Replaced), "server_lost false")
		}
		equal(t, "connections", len(lost.Node().Broker().Sessions().Conns()), 0)
		equal(t, "the list", listed(t, addrs[0]), map[string]bool{})
	})
}

func TestDeviceThatReturnsAtOnceFromAServerThatWasGivenUpIsListed(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		cluster, addrs := startWithList(t, 3)
		lost := cluster.Servers[0]
		links := []*vnet.Link{cluster.Link(lost, cluster.Servers[1]), cluster.Link(lost, cluster.Servers[2])}
		device := Open(t, addrs[0], 5, Connect{ID: "device"})
		time.Sleep(time.Second)
		for _, l := range links {
			l.Cut()
		}
		time.Sleep(settleTime)
		for _, l := range links {
			l.Heal()
		}
		must(t, device.Conn.SetReadDeadline(time.Now().Add(settleTime)))
		farewell, err := io.ReadAll(device.Conn)
		must(t, err)
		const unspecifiedError = 0x80 // clients do not reconnect after "session taken over"
		equal(t, "reason code", farewell[2], byte(unspecifiedError))
		Open(t, addrs[1], 5, Connect{ID: "device"})
		time.Sleep(settleTime)
		equal(t, "the list", listed(t, addrs[2]), map[string]bool{"online/device": true})
	})
}

func TestListHasAnEntryForEachOfTwoSimilarIDs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, addrs := startWithList(t, 1)
		Open(t, addrs[0], 4, Connect{ID: "device/1"})
		other := Open(t, addrs[0], 4, Connect{ID: "device%2F1"})
		time.Sleep(time.Second)
		equal(t, "devices", len(listed(t, addrs[0])), 2)
		other.Disconnect()
		time.Sleep(time.Second)
		equal(t, "the list", listed(t, addrs[0]), map[string]bool{"online/device%2F1.*": true})
	})
}

func TestDisconnectSaysHowTheClientLeft(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		addr := freeport.Addr(t)
		base := fmt.Sprintf("mqtt { listen: %q }, jetstream { store_dir: %q }, client_events: [disconnect]\n",
			addr, t.TempDir())
		const users = "authorization { users: [{user: ann, password: pw}, {user: %s, password: pw}] }"
		s := testcluster.Start(t, testcluster.Options{}).
			Add(testcluster.Settings{Standalone: true, Config: base + fmt.Sprintf(users, "bob")})
		events := subscribe(t, s.Connect(nats.UserInfo("ann", "pw")), "$CLIENT.DISCONNECT")
		expect := func(want string) {
			t.Helper()
			var e struct{ Cause, Name string }
			must(t, json.Unmarshal(nextMessage(t, events).Data, &e))
			equal(t, "cause and name", e.Cause+e.Name, want)
		}
		for _, level := range []byte{4, 5} {
			for _, will := range []*Packet{nil, new(at(0, "will", "gone"))} {
				ann := Connect{ID: "device", User: "ann", Password: "pw", Will: will}
				Open(t, addr, level, ann).Disconnect()
				expect("goodbye")
				Open(t, addr, level, ann).Conn.Close()
				expect("socket_closed")
				ann.KeepAlive = 1
				Open(t, addr, level, ann)
				expect("keep_alive")
			}
		}
		s.Connect(nats.UserInfo("ann", "pw"), nats.Name(" of billing")).Close()
		expect("socket_closed of billing")
		Open(t, addr, 4, Connect{ID: "device", User: "bob", Password: "pw"})
		s.Settings.Config = base + fmt.Sprintf(users, "carl")
		s.Reload()
		expect("user_removed")
	})
}

func TestPublicationWithATimeToLiveExpiresForAnOfflineDevice(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		script := filepath.Join(t.TempDir(), "command.js")
		must(t, os.WriteFile(script, []byte(`export default (msg, ctx) => {
			ctx.publish("commands." + msg.text(), "go", { qos: 1, retain: true, headers: { "Nats-TTL": msg.text() } });
		}`), 0o600))
		config, addr := mqttConfig(t, "", "")
		config += fmt.Sprintf(`transforms: [{name: command, script: %q, on: publish, subjects: send
			grants {publish: "commands.*"}}]`, script)
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: config})
		device := Open(t, addr, 4, persistent("device"))
		device.Subscribe("commands/+", 1)
		device.Disconnect()
		nc := s.Connect(nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		for _, ttl := range []string{"5s", "soon", "10", "1h"} {
			must(t, nc.Publish("send", []byte(ttl)))
		}
		time.Sleep(time.Minute)
		late := Open(t, addr, 4, Connect{ID: "late"})
		late.Subscribe("commands/+", 0)
		for _, c := range []*Client{Open(t, addr, 4, persistent("device")), late} {
			c.Receive("commands/1h", "go")
			c.Ping()
		}
	})
}

func TestDeviceThatMovesDuringAPartitionStaysListed(t *testing.T) {
	for _, length := range []time.Duration{15 * time.Second, 25 * time.Second, settleTime} {
		t.Run(length.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				cluster, addrs := startWithList(t, 3)
				devices := openDevices(t, addrs[0])
				time.Sleep(time.Second)
				var links []*vnet.Link
				for _, other := range cluster.Servers[1:] {
					links = append(links, cluster.Link(cluster.Servers[0], other))
				}
				for _, l := range links {
					l.Cut()
				}
				healing := time.After(length)
				for _, device := range devices {
					device.Conn.Close()
				}
				openWhenReady(t, func() string { return addrs[1] }, 4, Connect{ID: "device:returning"})
				<-healing
				for _, l := range links {
					l.Heal()
				}
				time.Sleep(settleTime)
				equal(t, "the list", listed(t, addrs[2]), map[string]bool{"online/device:returning": true})
			})
		})
	}
}

// The partition may heal before the server stops its MQTT sessions, meanwhile, or afterwards.
func TestListHasTheConnectedDevicesAfterAStopAtTheEndOfAPartition(t *testing.T) {
	for healing := 500 * time.Millisecond; healing <= 3*time.Second; healing += 500 * time.Millisecond {
		t.Run(healing.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				cluster, addrs := startWithList(t, 3)
				openDevices(t, addrs[0])
				time.Sleep(time.Second)
				first := cluster.Servers[0]
				links := []*vnet.Link{cluster.Link(first, cluster.Servers[1]), cluster.Link(first, cluster.Servers[2])}
				for _, l := range links {
					l.Cut()
				}
				openWhenReady(t, func() string { return addrs[1] }, 4, Connect{ID: "device:returning"})
				for _, l := range links {
					time.AfterFunc(healing, l.Heal)
				}
				first.Stop()
				first.Start()
				time.Sleep(settleTime)
				equal(t, "the list", listed(t, addrs[2]), map[string]bool{"online/device:returning": true})
			})
		})
	}
}
