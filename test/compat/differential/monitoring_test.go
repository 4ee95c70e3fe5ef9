package differential

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/server"
)

const monitoredConfig = `server_name: n%d
http: %q
jetstream { store_dir: data, domain: hub }
system_account: SYS
accounts {
  SYS { users: [{user: sys, password: p}] }
  SHOP { users: [{user: shop, password: p}], jetstream { max_file: 1MB, max_streams: 4 } }
  DESK { users: [{user: desk, password: p}], jetstream: enabled }
}
cluster { name: C, listen: %q, routes: ["nats://%s"] }
`

// monitored is a JetStream cluster with a stream, a mirror, a source, a bucket and two consumers, of which one is used.
type monitored struct {
	servers []*server.Server
	sites   []string // the URLs of monitoring
}

// startMonitored starts three servers. more returns the further configuration of one.
func startMonitored(t *testing.T, program string, more func(i int) string) *monitored {
	t.Helper()
	c := new(monitored)
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, route := range routes {
		site := freeport.Addr(t)
		config := fmt.Sprintf(monitoredConfig, i, site, route, strings.Join(routes, `", "nats://`)) + more(i)
		c.servers = append(c.servers, server.Start(t, server.Options{Program: program, Config: config}))
		c.sites = append(c.sites, "http://"+site)
	}
	for _, site := range c.sites {
		eventually(t, func() error {
			_, err := getPage(site + "/healthz")
			return err
		})
	}
	shop := tenantOf(t, c.servers[0], "shop")
	// The origin comes first, because nats-server retries a link to a missing stream only after many seconds.
	for _, stream := range []struct{ name, settings string }{
		{"ORDERS", `"subjects":["orders.>"]`}, {"KV_flags", `"subjects":["$KV.flags.>"],"max_msgs_per_subject":1`},
		{"COPY", `"mirror":{"name":"ORDERS"}`}, {"ALL", `"sources":[{"name":"ORDERS"}]`},
	} {
		name, settings := stream.name, stream.settings
		shop.await("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"num_replicas":3,%s}`, name, settings), hasCurrent(0))
		shop.await("STREAM.INFO."+name, "", hasCurrent(2))
	}
	shop.awaitInterest("orders.a", "$KV.flags.a")
	shop.publish("orders", 3)
	shop.try("$KV.flags.a", "on")
	for _, name := range []string{"used", "unused"} {
		shop.consumer("ORDERS", name, "")
		shop.await("CONSUMER.INFO.ORDERS."+name, "", hasCurrent(2))
	}
	shop.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT.ORDERS.used")
	shop.fetch("ORDERS", "used", ack, leave)
	return c
}

func getPage(url string) (string, error) {
	response, err := (&http.Client{Timeout: server.Patience}).Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", url, response.StatusCode, body)
	}
	return string(body), err
}

// The exit codes of nats server check.
const (
	verdictOK       = 0
	verdictWarning  = 1
	verdictCritical = 2
)

// serverChecks are command lines, each after its user, with the verdicts while all servers run and while one is down.
var serverChecks = []struct {
	command           string
	healthy, degraded int
}{
	{"sys meta --expect 3 --lag-critical 10 --seen-critical 2s", verdictOK, verdictCritical},
	{"sys meta --expect 5 --lag-critical 10 --seen-critical 2s", verdictCritical, verdictCritical},
	{"sys server --name n0 --js-required --auth-required", verdictOK, verdictOK},
	{"shop connection --connect-warn 1m --connect-critical 2m", verdictOK, verdictOK},
	{"shop jetstream --replica-seen-critical 2s", verdictOK, verdictCritical},
	{"shop jetstream --no-replicas --streams-warn 50 --streams-critical 100", verdictWarning, verdictWarning},
	{"shop stream --stream ORDERS --peer-expect 3 --peer-lag-critical 1 --peer-seen-critical 2s",
		verdictOK, verdictCritical},
	{"shop stream --stream COPY --peer-expect 3 --lag-critical 1 --seen-critical 2s", verdictOK, verdictCritical},
	{"shop stream --stream ALL --peer-expect 3 --min-sources 1 --seen-critical 2s --msgs-warn 3",
		verdictWarning, verdictCritical},
	{"shop consumer --stream ORDERS --consumer used --last-delivery-critical 1h --last-ack-critical 1h",
		verdictOK, verdictOK},
	{"shop consumer --stream ORDERS --consumer unused --last-delivery-critical 1h", verdictCritical, verdictCritical},
	{"shop message --stream ORDERS --subject orders.a --age-critical 1h", verdictOK, verdictOK},
	{"shop kv --bucket flags --key a", verdictOK, verdictOK},
}

// awaitVerdict repeats a check until it has the verdict, because an election may be under way.
func (c *monitored) awaitVerdict(t *testing.T, when, command string, want int) {
	t.Helper()
	words := strings.Fields(command)
	args := slices.Concat([]string{"--no-context", "-s", c.servers[0].URL(words[0] + ":p"), "server", "check"}, words[1:])
	eventually(t, func() error {
		check := server.Command(t, "nats", args...)
		out, err := check.CombinedOutput()
		if got := check.ProcessState.ExitCode(); got != want {
			return fmt.Errorf("%s, %s: verdict %d (%v), want %d:\n%s", when, command, got, err, want, out)
		}
		return nil
	})
}

func TestServerChecksGiveTheSameVerdicts(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("NOT TESTED: nats server check: nats is missing")
	}
	for name, program := range map[string]string{"Trellis": server.Binary(t), "nats-server": referenceBinary} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startMonitored(t, program, func(int) string { return "" })
			for _, check := range serverChecks {
				c.awaitVerdict(t, "at the start", check.command, check.healthy)
			}

			shop := tenantOf(t, c.servers[0], "shop")
			accepted := func(any) bool { return true }
			tenantOf(t, c.servers[0], "sys").await("META.LEADER.STEPDOWN", "", accepted)
			for _, stream := range []string{"ORDERS", "COPY", "ALL", "KV_flags"} {
				shop.await("STREAM.LEADER.STEPDOWN."+stream, "", accepted)
			}
			shop.await("CONSUMER.LEADER.STEPDOWN.ORDERS.used", "", accepted)
			for _, check := range serverChecks {
				c.awaitVerdict(t, "after elections", check.command, check.healthy)
			}

			c.servers[2].Stop()
			for _, check := range serverChecks {
				c.awaitVerdict(t, "without a server", check.command, check.degraded)
			}
		})
	}
}

// startExporter runs prometheus-nats-exporter with all collectors, and returns the URL of its metrics.
func startExporter(t *testing.T, site string) string {
	t.Helper()
	build := gotool.Command("-C", "test/compat/differential", "tool", "-n", "prometheus-nats-exporter")
	path, err := build.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Fatalf("building the exporter: %v\n%s", err, exit.Stderr)
	}
	if err != nil {
		t.Fatal(err)
	}
	address := freeport.Addr(t)
	host, port, _ := net.SplitHostPort(address)
	exporter := exec.Command(strings.TrimSpace(string(path)), "-addr", host, "-port", port, "-prefix", "nats",
		"-varz", "-connz_detailed", "-routez", "-subz", "-gatewayz", "-leafz", "-accstatz", "-accountz", "-jsz=all",
		"-healthz", "-healthz_js_enabled_only", "-healthz_js_server_only", "-use_internal_server_id", site)
	if err := exporter.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = exporter.Process.Kill()
		_ = exporter.Wait()
	})
	return "http://" + address + "/metrics"
}

var (
	seriesLine = regexp.MustCompile(`(?m)^(nats_\w+)\{(.*)\} \S+$`)
	labelName  = regexp.MustCompile(`(?:^|,)(\w+)="`)
)

// seriesNames returns the sorted names of a page's metrics, each also with each of its labels, as NAME{LABEL}.
func seriesNames(url string) (names []string, err error) {
	page, err := getPage(url)
	for _, series := range seriesLine.FindAllStringSubmatch(page, -1) {
		names = append(names, series[1])
		for _, label := range labelName.FindAllStringSubmatch(series[2], -1) {
			names = append(names, series[1]+"{"+label[1]+"}")
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// startWithEveryListener returns a cluster whose first server has a leaf node and a gateway connection.
func startWithEveryListener(t *testing.T, program, options string) *monitored {
	t.Helper()
	leaf, gateway := freeport.Addr(t), freeport.Addr(t)
	c := startMonitored(t, program, func(i int) string {
		if i > 0 {
			return `gateway { name: C, listen: "127.0.0.1:-1" }`
		}
		return options + fmt.Sprintf(`
			gateway { name: C, listen: %q }, leafnodes { listen: %q }
			websocket { listen: "127.0.0.1:-1", no_tls: true }, mqtt { listen: "127.0.0.1:-1" }`, gateway, leaf)
	})
	for _, config := range []string{
		fmt.Sprintf(`leafnodes { remotes: [{url: "nats://shop:p@%s"}] }`, leaf),
		fmt.Sprintf(`gateway { name: far, listen: "127.0.0.1:-1", gateways: [{name: C, url: "nats://%s"}] }`, gateway),
	} {
		server.Start(t, server.Options{Program: program, Config: config})
	}
	// Only a leader reports mirrors, sources and the times of consumers.
	shop := tenantOf(t, c.servers[0], "shop")
	for _, name := range []string{"STREAM.%s.COPY", "STREAM.%s.ALL", "CONSUMER.%s.ORDERS.used"} {
		shop.await(fmt.Sprintf(name, "INFO"), "", func(info any) bool {
			leads := field(info, "cluster", "leader") == "n0"
			if !leads {
				_, _ = shop.nc.Request(apiPrefix+fmt.Sprintf(name, "LEADER.STEPDOWN"),
					[]byte(`{"placement":{"preferred":"n0"}}`), time.Second)
			}
			return leads
		})
	}
	return c
}

func TestMetricsHaveEveryNameAndLabelOfTheExporter(t *testing.T) {
	t.Parallel()
	exporter := startExporter(t, startWithEveryListener(t, referenceBinary, "").sites[0])
	trellis := startWithEveryListener(t, server.Binary(t), "metrics_prefix: nats, metrics_connections: 10").sites[0]
	eventually(t, func() error {
		want, exporterErr := seriesNames(exporter)
		got, err := seriesNames(trellis + "/metrics")
		if err != nil || exporterErr != nil {
			return errors.Join(err, exporterErr)
		}
		for _, name := range []string{
			"nats_varz_jetstream_meta_leader", "nats_varz_http_req_stats_accountz", "nats_leafz_info", "nats_connz_rtt",
			"nats_gatewayz_outbound_gateway_configured", "nats_gatewayz_inbound_gateway_configured",
			"nats_stream_mirror_lag", "nats_stream_source_lag", "nats_consumer_last_ack_seconds",
		} {
			if !slices.Contains(want, name) {
				return fmt.Errorf("the exporter has no %s yet", name)
			}
		}
		missing := slices.DeleteFunc(want, func(name string) bool { return slices.Contains(got, name) })
		if len(missing) > 0 {
			return fmt.Errorf("Trellis lacks %q", missing)
		}
		return nil
	})
}
