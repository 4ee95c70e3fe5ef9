package moduletest

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/console"
	"github.com/trellismq/trellis/plugins/deployments"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/httpapi"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/mqtt"
	"github.com/trellismq/trellis/plugins/streaming"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/plugins/webhooks"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/freeport"
)

func withStreams(modules ...module.Module) []module.Module {
	drivers := host.Drivers{Storage: []storage.Driver{file.Driver{}, memory.Driver{}}}
	return append(modules, streams.Module(), module.Module{Name: "drivers", Drivers: drivers})
}

// request returns the server's response, or nil if nothing serves the subject.
func request(s *program.Server, subject string) []byte {
	nc, err := nats.Connect("", nats.InProcessServer(s), nats.NoReconnect(), nats.Timeout(timeout))
	if err != nil {
		return nil
	}
	defer nc.Close()
	response, err := nc.Request(subject, []byte("{}"), timeout)
	if err != nil {
		return nil
	}
	return response.Data
}

func listens(address string) bool {
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// varz holds the members of /varz that show a reload.
type varz struct {
	JetStream struct {
		Config struct {
			MaxMemory int64 `json:"max_memory"`
		}
	}
	MQTT struct {
		AckWait time.Duration `json:"ack_wait"`
	}
}

const monitored = "http: \"127.0.0.1:-1\"\n"

func readVarz(s *program.Server) (v varz) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(s.MonitorURL() + "/varz")
	if err == nil {
		defer response.Body.Close()
		_ = json.NewDecoder(response.Body).Decode(&v) // a zero value shows the failure
	}
	return v
}

func stateOf(runs, changed bool) State {
	switch {
	case !runs:
		return Off
	case changed:
		return Changed
	}
	return Enabled
}

func storeDir(t *testing.T) string { return fmt.Sprintf("store_dir: %q\n", t.TempDir()) }

func jetStreamSetup(t *testing.T) Setup {
	common := monitored + storeDir(t)
	return Setup{
		Enabled:  common + "jetstream { max_mem: 1MB }",
		Changed:  common + "jetstream { max_mem: 2MB }",
		Disabled: common + "jetstream { max_mem: 1MB, enabled: false }",
		Observe: func(s *program.Server) State {
			var info struct{ Error any }
			runs := json.Unmarshal(request(s, "$JS.API.INFO"), &info) == nil && info.Error == nil
			return stateOf(runs, readVarz(s).JetStream.Config.MaxMemory == 2<<20)
		},
	}
}

func TestStreamsAndJetStream(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: withStreams(jetstream.Module()), Setup: jetStreamSetup})
}

// Without data of nats-server, the module must leave the life cycle of JetStream as it is.
func TestMigration(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: withStreams(jetstream.Module(), migration.Module()), Setup: jetStreamSetup})
}

func TestDeployments(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: withStreams(deployments.Module()), Setup: func(t *testing.T) Setup {
		common := storeDir(t)
		return Setup{
			Enabled: common + `deployments { accounts: ["$G"] }`, Disabled: common,
			Observe: func(s *program.Server) State { return stateOf(request(s, "$SYS.REQ.PLUGIN.LIST") != nil, false) },
		}
	}})
}

func TestStreaming(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: withStreams(streaming.Module()), Setup: func(t *testing.T) Setup {
		return Setup{
			Enabled: storeDir(t) + "streaming { id: one }",
			Observe: func(s *program.Server) State { return stateOf(request(s, "_STAN.discover.one") != nil, false) },
		}
	}})
}

func TestMQTT(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: withStreams(jetstream.Module(), mqtt.Module()), Setup: func(t *testing.T) Setup {
		address := freeport.Addr(t)
		common := monitored + storeDir(t) + fmt.Sprintf("jetstream {}\nmqtt { listen: %q", address)
		return Setup{
			Enabled: common + " }", Changed: common + `, ack_wait: "7s" }`,
			Observe: func(s *program.Server) State {
				return stateOf(listens(address), readVarz(s).MQTT.AckWait == 7*time.Second)
			},
		}
	}})
}

func TestConsole(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: []module.Module{console.Module()}, Setup: func(t *testing.T) Setup {
		address := freeport.Addr(t)
		return Setup{
			Enabled: fmt.Sprintf("console { listen: %q }", address),
			Observe: func(*program.Server) State { return stateOf(listens(address), false) },
		}
	}})
}

func TestHTTPAPI(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: []module.Module{httpapi.Module()}, Setup: func(t *testing.T) Setup {
		first, second := freeport.Addr(t), freeport.Addr(t)
		const block = "modules { httpapi { listen: %q } }"
		return Setup{
			Enabled: fmt.Sprintf(block, first), Changed: fmt.Sprintf(block, second), Disabled: "modules { httpapi {} }",
			Observe: func(*program.Server) State {
				onFirst, onSecond := listens(first), listens(second)
				return stateOf(onFirst || onSecond, onSecond && !onFirst)
			},
		}
	}})
}

func TestWebhooks(t *testing.T) {
	t.Parallel()
	Run(t, Suite{Modules: []module.Module{webhooks.Module()}, Setup: func(t *testing.T) Setup {
		monitor := freeport.Addr(t)
		const block = `http: %q
			modules { webhooks { endpoints: [{ name: %s, stream: S, consumer: c
				url: "http://127.0.0.1:1", secrets: "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz" }] } }`
		return Setup{
			Enabled: fmt.Sprintf(block, monitor, "first"), Changed: fmt.Sprintf(block, monitor, "second"),
			Disabled: fmt.Sprintf("http: %q", monitor),
			Observe: func(*program.Server) State {
				connz := pageOf(monitor, "/connz")
				onFirst, onSecond := strings.Contains(connz, "webhook first"), strings.Contains(connz, "webhook second")
				return stateOf(onFirst || onSecond, onSecond && !onFirst)
			},
		}
	}})
}

// pageOf returns a monitoring page, or "" while the server does not run.
func pageOf(monitor, path string) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + monitor + path)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	page, _ := io.ReadAll(response.Body)
	return string(page)
}
