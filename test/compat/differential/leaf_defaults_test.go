package differential

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// inEveryPairing runs a test with each program as the hub and as the spoke.
func inEveryPairing(t *testing.T, test func(t *testing.T, hub, spoke string)) {
	named := map[string]string{"Trellis": server.Binary(t), "nats-server": referenceBinary}
	for hubName, hub := range named {
		for spokeName, spoke := range named {
			t.Run(hubName+" with "+spokeName, func(t *testing.T) {
				t.Parallel()
				test(t, hub, spoke)
			})
		}
	}
}

// In each case one side has JetStream for the account, and a client of the other side uses it.
func TestDefaultDomainLeadsToTheSideWithJetStream(t *testing.T) {
	t.Parallel()
	const (
		none     = "accounts { A { users: [{user: a, password: p}] } }\n"
		disabled = none + "jetstream { store_dir: data, domain: %q }\n"
		enabled  = "accounts { A { users: [{user: a, password: p}], jetstream: enabled } }\n" +
			"jetstream { store_dir: data, domain: %q }\n"
		empty = `default_js_domain { A: "" }`
	)
	without, with := fmt.Sprintf(disabled, ""), fmt.Sprintf(enabled, "")
	for name, c := range map[string]struct {
		hub, spoke, remote string
		hubServes          bool
	}{
		"hub disabled for the account": {hub: without + empty, spoke: with + empty},
		"hub disabled, one domain": {
			hub: fmt.Sprintf(disabled, "d") + "default_js_domain { A: d }", spoke: fmt.Sprintf(enabled, "d"),
		},
		"spoke disabled for the account": {hub: with + empty, spoke: without + empty, hubServes: true},
		"set only on a plain spoke":      {hub: with, spoke: none + empty, hubServes: true},
		"set only on a disabled spoke":   {hub: with, spoke: fmt.Sprintf(disabled, "d") + empty, hubServes: true},
		"set only on a dialled spoke":    {hub: none + empty, spoke: with, remote: "hub: true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inEveryPairing(t, func(t *testing.T, first, second string) {
				mqtt := freeport.Addr(t)
				listener := fmt.Sprintf("\nno_auth_user: a, mqtt { listen: %q }", mqtt)
				hubConfig, spokeConfig := "server_name: hub\n"+c.hub, "server_name: spoke\n"+c.spoke
				if c.hubServes {
					spokeConfig += listener
				}
				hub, address := startHub(t, first, hubConfig, "")
				spoke := startSpoke(t, second, spokeConfig, "nats://a:p@"+address, "account: A\n"+c.remote)
				near, far := natsgo.Connect(t, hub.URL("a:p")), natsgo.Connect(t, spoke.URL("a:p"))
				if c.hubServes {
					near, far = far, near
				}
				expectBothWays(t, near, far)
				for _, request := range [][3]string{
					{"STREAM.CREATE.S", `{"name":"S","storage":"memory"}`, "did_create"}, {"INFO", "", "streams"},
				} {
					response := responseTo(t, near, apiPrefix+request[0], request[1])
					if field(response, "error") != missing || field(response, request[2]) == missing {
						t.Fatalf("%s: got %s", request[0], encode(response))
					}
				}
				if info := responseTo(t, far, apiPrefix+"STREAM.INFO.S", ""); field(info, "error") != missing {
					t.Errorf("the other side has no stream: %s", encode(info))
				}
				if c.hubServes {
					device, ack := dialMQTT(t, "the spoke", mqtt, "device", true, nil)
					if ack[1] != 0 {
						t.Fatalf("CONNACK %v", ack)
					}
					device.subscribe([]string{"a"}, []byte{1})
					device.publish(mqttMessage{topic: "a", payload: "x", qos: 1})
					device.deliveries(1)
				}
			})
		})
	}
}

func TestSpokeWithoutADefaultDomainDoesNotReachTheHubsAPI(t *testing.T) {
	t.Parallel()
	inEveryPairing(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, "jetstream { store_dir: data }", "")
		edge := natsgo.Connect(t, startSpoke(t, second, "", "nats://"+address, "").URL(""))
		center := natsgo.Connect(t, hub.URL(""))
		expectBothWays(t, center, edge)
		if err := edge.PublishRequest(apiPrefix+"STREAM.CREATE.S", "inbox", []byte(`{"name":"S"}`)); err != nil {
			t.Fatal(err)
		}
		awaitResponse(t, edge, "echo.a", "after", "after")
		if info := responseTo(t, center, apiPrefix+"STREAM.INFO.S", ""); field(info, "error") == missing {
			t.Errorf("the spoke has created a stream: %s", encode(info))
		}
	})
}

func TestHealthOfLeafRemotes(t *testing.T) {
	t.Parallel()
	type sites struct {
		hub   *server.Server
		spoke observed
	}
	servers := both(bothPrograms(t), func(program string) sites {
		hub, address := startHub(t, program, "", "")
		site := freeport.Addr(t)
		spoke := server.Start(t, server.Options{Program: program, Config: fmt.Sprintf(`http: %q, system_account: SYS
			accounts { A {}, B {}, SYS { users: [{user: sys, password: p}] } }
			leafnodes { remotes: [
			  {url: "nats://%s", account: A, first_info_timeout: "30s"}
			  {url: "nats://%[2]s", account: SYS, first_info_timeout: "30s", deny_imports: ">", deny_exports: ">"}
			  {url: "nats://%[2]s", account: B, disabled: true}
			] }`, site, address)})
		return sites{hub, observed{site: "http://" + site, sys: natsgo.Connect(t, spoke.URL("sys:p"))}}
	})
	const check = "/healthz?leaf-remotes-connected=true"
	compare := func(want string) {
		eventually(t, func() error {
			if got := servers.reference.spoke.ask(check, "")["status"]; !slices.Equal(got, []string{encode(want)}) {
				return fmt.Errorf("the status is %s, want %s", got, want)
			}
			return nil
		})
		requireSameAnswers(t, "remotes", []string{
			check, check + "&details=true", check + "&js-server-only=true", "/healthz",
			"/healthz?leaf-remotes-connected=false", "/healthz?leaf-remotes-connected=maybe",
			`SERVER.ID.HEALTHZ {"leaf-remotes-connected":true}`,
		}, func(query string) pair[fieldSet] {
			return both(servers, func(s sites) fieldSet { return s.spoke.ask(query, "") })
		})
	}
	compare("ok")
	both(servers, func(s sites) int { return s.hub.Stop() })
	compare("unavailable")
}
