//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const needsCluster = "only a cluster has this trouble"

// alertTroubles has the groups of alerts.yml.
func alertTroubles() map[string]trouble {
	all := serverTroubles()
	for _, group := range []map[string]trouble{
		topologyTroubles(), jetStreamTroubles(), storeTroubles(), pluginTroubles(), protocolTroubles(),
	} {
		maps.Copy(all, group)
	}
	return all
}

func serverTroubles() map[string]trouble {
	return map[string]trouble{
		"TrellisDown": {
			unseenAlone: "a server that is down sees nothing",
			plant:       stopLast, finding: "server:LAST does not answer", step: "Start LAST", severity: failure,
		},
		"TrellisRestarting": {unseen: "a server keeps no record of when it was started before"},
		"TrellisUnhealthy": {
			configure: func(s *alertSite) {
				health := func() error {
					if s.faults.serviceDown.Load() {
						return errors.New("its queue is away")
					}
					return nil
				}
				probe := module.Module{Name: "probe", New: func(*module.Host) []module.Component {
					return []module.Component{{Health: health}}
				}}
				for _, server := range s.Servers {
					server.Modules = []module.Module{streams.Module(), jetstream.Module()}
				}
				s.last.Modules = append(s.last.Modules, probe)
				s.failsHealthz = true
			},
			plant:   stopService,
			finding: "server:LAST fails its health check: module probe: its queue is away", step: "Remove that cause",
		},
		"TrellisReloadRefused": {
			plant: func(s *alertSite) func() {
				s.add("max_payload: many")
				if s.last.TryReload() == nil {
					s.t.Fatal("the reload has succeeded")
				}
				return func() { s.reload("max_payload: many", "") }
			},
			finding: "server:LAST has refused the reload", step: "next start may fail",
		},
		"TrellisSlowConsumers": {
			configure: func(s *alertSite) { s.add("max_pending: 128KB, max_payload: 64KB, write_deadline: 1s") },
			plant: func(s *alertSite) func() {
				stuck := s.dial(s.last.Addr)
				fmt.Fprint(stuck, "CONNECT {\"user\":\"app\",\"pass\":\"app\",\"verbose\":false}\r\nSUB flood 1\r\n")
				time.Sleep(time.Second)
				for range 400 {
					check(s.t, s.app.nc.Publish("flood", make([]byte, 60_000)))
				}
				return func() { stuck.Close() }
			},
			finding: "server:LAST has detected 1 slow consumer", step: "read faster",
		},
		"TrellisMessagesDropped": {
			plant: func(s *alertSite) func() {
				s.createHere("S", `,"max_msgs":1,"discard":"new"`)
				s.meanwhile = func() { check(s.t, s.app.nc.Publish("S.x", nil)) }
				return func() { s.app.must("STREAM.UPDATE.S", streamConfig("S", 1, on(s.last.Name)), nil) }
			},
			finding: "with the cause stream_refused", step: "Raise the limits",
		},
		"TrellisMemoryPressure": {
			configure: func(s *alertSite) { s.add("budgets { server_memory: 1GB }") },
			plant: func(s *alertSite) func() {
				budget.SetLiveHeap(900 << 20) // as the program does after each collection
				s.t.Cleanup(func() { budget.SetLiveHeap(0) })
				return func() { s.reload("server_memory: 1GB", "server_memory: 2GB") }
			},
			finding: "server:LAST uses over three quarters of its memory", step: "server_memory",
		},
		"TrellisConnectionsNearLimit": {
			configure: func(s *alertSite) { s.add("max_connections: 20") },
			plant: func(s *alertSite) func() {
				for s.last.Node().Broker().Overview().Connections < 19 {
					connect(s.t, s.last, "app")
				}
				return func() { s.reload("max_connections: 20", "max_connections: 40") }
			},
			finding: "server:LAST uses 95% of max_connections", step: "raise `max_connections`",
		},
	}
}

func topologyTroubles() map[string]trouble {
	return map[string]trouble{
		"TrellisRouteLost": {
			unseenAlone: needsCluster,
			plant: func(s *alertSite) func() {
				s.app.leadMetaOn(s.first)
				link := s.Link(s.Servers[1], s.last)
				link.Cut()
				return link.Heal
			},
			finding: "server:n2 has no route to server n3", step: "the network",
		},
		"TrellisGatewayDown": {
			configure: func(s *alertSite) {
				s.others = testcluster.Start(s.t, testcluster.Options{}).
					ReserveCluster("FAR", 1, testcluster.Settings{Config: "accounts { APP {}, SYS {} }"})
				s.others[0].Name = "far"
				s.others[0].Start()
				for _, server := range s.Servers {
					server.Settings.Gateways = []string{testcluster.Remote(s.others...)}
					server.GatewayName = testcluster.Name
					server.GatewayAddr = freeport.Addr(s.t)
					if server.Settings.Standalone {
						server.Settings.Config = fmt.Sprintf("%sgateway { name: C1, listen: %q, gateways: [%s] }",
							accounts, server.GatewayAddr, testcluster.Remote(s.others...))
					}
				}
			},
			plant: stopOther, finding: "gateway:FAR is not connected", step: "Start a server of that cluster",
		},
		"TrellisLeafRemoteDown": {
			configure: func(s *alertSite) {
				hub := testcluster.Start(s.t, testcluster.Options{}).Reserve()
				hub.Name = "hub"
				addr := hub.ReserveLeafAddr()
				hub.Settings.Standalone = true
				hub.Settings.Config = fmt.Sprintf("leafnodes { listen: %q }", addr)
				hub.Start()
				s.others = []*testcluster.Server{hub}
				s.add(`leafnodes { remotes: [{url: "nats://%s", account: APP}] }`, addr)
			},
			plant: stopOther, finding: "leafnode:APP is not connected", step: "Start the hub",
		},
	}
}

func jetStreamTroubles() map[string]trouble {
	return map[string]trouble{
		"TrellisNoMetaLeader": {
			unseenAlone: needsCluster,
			plant: func(s *alertSite) func() {
				s.Servers[1].Stop()
				s.last.Stop()
				return func() {
					s.Servers[1].Start()
					s.last.Start()
				}
			},
			finding: "metadata waits for servers n2, n3", step: "Start n2, n3", severity: failure,
		},
		"TrellisStreamsLeaderless": {
			unseenAlone: needsCluster,
			plant: func(s *alertSite) func() {
				s.app.create("S", 2, `,"placement":{"tags":["pair"]}`)
				return stopLast(s)
			},
			configure: func(s *alertSite) {
				for _, server := range s.Servers[1:] {
					server.Settings.Config = strings.Replace(server.Settings.Config, "_tags: [", "_tags: [pair, ", 1)
				}
			},
			finding: "APP/S waits for server LAST", step: "Start LAST", severity: failure,
		},
		"TrellisStreamsDegraded": {
			unseenAlone: needsCluster,
			plant: func(s *alertSite) func() {
				s.app.create("S", 3, "")
				return stopLast(s)
			},
			finding: "server:LAST does not answer", step: "Start LAST", severity: failure,
		},
		"TrellisFileStorageNearLimit":   nearStorageLimit("file", "max_file_store"),
		"TrellisMemoryStorageNearLimit": nearStorageLimit("memory", "max_memory_store"),
		"TrellisConsumerLagGrowing": {
			plant: func(s *alertSite) func() {
				s.createHere("S", "")
				s.putConsumer("S", "C", "")
				s.store("S", 10_001, 1)
				s.meanwhile = func() { s.store("S", 1, 1) }
				return func() { s.app.must("CONSUMER.DELETE.S.C", "", nil) }
			},
			finding: "consumer:APP/S/C is falling behind", step: "delete the consumer",
		},
		"TrellisMirrorBehind": {
			unseenAlone: "without a network, only a stall keeps a mirror behind; see TrellisTransferFailing",
			plant: func(s *alertSite) func() {
				s.createHere("S", "")
				s.store("S", 14_000, 1000)
				s.app.leadMetaOn(s.first)
				link := s.Link(s.Servers[1], s.last)
				link.Narrow(20_000)
				s.app.must("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"}`+on("n2")+`}`, nil)
				return func() { link.Narrow(0) }
			},
			finding: "mirror:APP/M/S lacks", step: "bandwidth",
		},
		"TrellisTransferFailing": {
			plant: func(s *alertSite) func() {
				s.createHere("ALL", `,"sources":[{"name":"S"}]`)
				return func() { s.createHere("S", "") }
			},
			finding: "source:APP/ALL/S is stalled", step: "Check the upstream", severity: failure,
		},
		"TrellisMetricsOmitted": {
			configure: func(s *alertSite) {
				s.addr = freeport.Addr(s.t)
				s.add("http: %q, metrics_limit: 4", s.addr)
			},
			plant: func(s *alertSite) func() {
				for i := range 5 {
					s.createHere(fmt.Sprint("S", i), "")
				}
				s.meanwhile = func() {
					response, err := vnet.HTTPClient().Get("http://" + s.addr + "/metrics")
					check(s.t, err)
					defer response.Body.Close()
					_, err = io.Copy(io.Discard, response.Body)
					check(s.t, err)
				}
				return func() { s.reload("metrics_limit: 4", "metrics_limit: 10") }
			},
			finding: "server:LAST leaves 1 of its", step: "Raise `metrics_limit`", severity: note,
		},
	}
}

func nearStorageLimit(storage, option string) trouble {
	return trouble{
		configure: func(s *alertSite) { s.edit("lost_volume: wait", "lost_volume: wait, "+option+": 1000000") },
		plant: func(s *alertSite) func() {
			s.createHere("S", fmt.Sprintf(`,"storage":%q`, storage))
			s.store("S", 97, 10_000)
			return func() { s.app.must("STREAM.PURGE.S", "", nil) }
		},
		finding: "server:LAST uses 97% of " + option, step: "Purge",
	}
}

func storeTroubles() map[string]trouble {
	offline := trouble{
		configure: withFaultyDisk, plant: failWrites,
		finding: "no space left on device", step: "space", severity: failure,
	}
	return map[string]trouble{
		"TrellisDependencyDown": offline,
		"TrellisStoreOffline":   offline,
		"TrellisStoreFailed": {
			configure: withFaultyDisk,
			plant: func(s *alertSite) func() {
				failWrites(s)()
				s.awaitDoctor("the store", func(r printedResult) bool { return r.OK })
				return func() {} // the disk has room again
			},
			finding: "was reopened after a failure", step: "its disk or database",
		},
		"TrellisStoreDamaged": {
			configure: withFaultyDisk,
			plant: func(s *alertSite) func() {
				s.faults.diskDamaged.Store(true)
				s.restart()
				s.awaitDoctor("the server", func(r printedResult) bool { return r.OK })
				return func() {
					s.faults.diskDamaged.Store(false)
					s.restart()
				}
			},
			finding: "has met damaged data", step: "Check its disk",
		},
	}
}

func pluginTroubles() map[string]trouble {
	withStatus := func(status artefact.Status) func(*alertSite) func() {
		return func(s *alertSite) func() {
			s.faults.status.Store(&status)
			mended := &artefact.Status{State: artefact.Running, Restarts: status.Restarts}
			return func() { s.faults.status.Store(mended) }
		}
	}
	return map[string]trouble{
		"TrellisPluginDown": {
			configure: withPlugin, plant: withStatus(artefact.Status{State: artefact.Stopped, Reason: io.EOF}),
			finding: "transform:check has a plugin that is down", step: "trellis plugin logs", severity: failure,
		},
		"TrellisPluginRestarting": {
			configure: withPlugin, plant: withStatus(artefact.Status{State: artefact.Running, Restarts: 4}),
			finding: "transform:check has a plugin that was restarted 4 times", step: "trellis plugin logs",
		},
		"TrellisPluginVersionsDiffer": {
			unseenAlone: needsCluster,
			configure:   withPlugin,
			plant: func(s *alertSite) func() {
				install := func(old, next string) {
					s.edit(old, next)
					s.restart()
				}
				install(`"/v1"`, `"/v2"`)
				return func() { install(`"/v2"`, `"/v1"`) }
			},
			finding: "transform:check has a plugin that differs", step: "the same",
		},
		"TrellisGrantNearlyFull": {
			configure: withPlugin, plant: withStatus(artefact.Status{State: artefact.Running, StateUsage: 0.9}),
			finding: "transform:check fills 90% of the grant state", step: "delete keys",
		},
		"TrellisTransformFailing": {
			configure: withPlugin,
			plant: func(s *alertSite) func() {
				s.faults.callsFail.Store(true)
				s.meanwhile = func() { check(s.t, s.app.nc.Publish("checked", nil)) }
				return func() { s.faults.callsFail.Store(false) }
			},
			finding: "transform:check has failed in", step: "trellis plugin",
		},
		"TrellisAuthenticatorFailing": {
			configure: func(s *alertSite) {
				s.add("auth: [{driver: userpass}, {driver: http, config: {url: %q}}]", s.serveHTTP())
			},
			plant: func(s *alertSite) func() {
				s.meanwhile = func() {
					user := nats.UserInfo(fmt.Sprint("u", time.Now().UnixNano()), "secret")
					if nc, err := vnet.Connect(s.last.URL(), user, s.last.Dialer()); err == nil {
						nc.Close()
					}
				}
				return stopService(s)
			},
			finding: "auth:http has failed on every login", step: "Check its service", severity: failure,
		},
	}
}

func protocolTroubles() map[string]trouble {
	withWebhook := func(s *alertSite) {
		s.add(`modules { webhooks { endpoints: [{name: billing, account: APP, stream: S, consumer: C, url: %q,
			secrets: ["whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"]}] } }`, s.serveHTTP())
		s.meanwhile = func() {
			s.meanwhile = nil
			s.createHere("S", "")
			s.putConsumer("S", "C", `,"max_ack_pending":1`)
		}
	}
	return map[string]trouble{
		"TrellisWebhookDown": {
			configure: withWebhook,
			plant: func(s *alertSite) func() {
				mend := stopService(s)
				s.store("S", 20, 1)
				return mend
			},
			finding: "webhooks:billing is ", step: "Check the receiver", severity: failure,
		},
		"TrellisWebhookBehind": {
			configure: withWebhook,
			plant: func(s *alertSite) func() {
				s.faults.serviceSlow.Store(true)
				s.store("S", 500, 1)
				return func() { s.faults.serviceSlow.Store(false) }
			},
			finding: "behind, with a backlog of", step: "Check the receiver", severity: failure,
		},
		"TrellisMQTTHandshakesRefused": refusedHandshakes("mqtt { listen: %q }", "MQTT",
			"\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01a", "auth", "credentials"),
		"TrellisWebSocketHandshakesRefused": refusedHandshakes("websocket { listen: %q, no_tls: true }", "WebSocket",
			"GET / HTTP/1.1\r\nHost: a\r\n\r\n", "protocol", "protocol"),
	}
}

func refusedHandshakes(block, protocol, handshake, reason, step string) trouble {
	return trouble{
		configure: func(s *alertSite) {
			s.addr = freeport.Addr(s.t)
			s.add(block, s.addr)
		},
		plant: func(s *alertSite) func() {
			for range 301 {
				conn := s.dial(s.addr)
				fmt.Fprint(conn, handshake)
				_, err := conn.Read(make([]byte, 1000))
				check(s.t, err)
				conn.Close()
			}
			return func() {} // the clients have stopped
		},
		finding: "server:LAST has refused 301 " + protocol + " clients in the last 5 minutes, with the reason " + reason,
		step:    step,
	}
}

func (s *alertSite) dial(addr string) net.Conn {
	s.t.Helper()
	conn, err := vnet.Local().DialContext(s.t.Context(), "tcp", addr)
	check(s.t, err)
	return conn
}

// leadMetaOn makes a server the meta leader.
func (c *client) leadMetaOn(s *testcluster.Server) {
	c.t.Helper()
	sys := connect(c.t, s, "sys")
	for s.Replication().Meta.Leader() != s.Name {
		sys.call("META.LEADER.STEPDOWN", fmt.Sprintf(`{"placement":{"preferred":%q}}`, s.Name), nil)
		time.Sleep(time.Second)
	}
}

func stopLast(s *alertSite) func() {
	s.last.Stop()
	return s.last.Start
}

func stopOther(s *alertSite) func() {
	s.others[0].Stop()
	return s.others[0].Start
}

func stopService(s *alertSite) func() {
	s.faults.serviceDown.Store(true)
	return func() { s.faults.serviceDown.Store(false) }
}

func failWrites(s *alertSite) func() {
	s.createHere("S", "")
	s.faults.diskFull.Store(true)
	check(s.t, s.app.nc.Publish("S.x", nil))
	time.Sleep(5 * time.Second)
	return func() { s.faults.diskFull.Store(false) }
}
