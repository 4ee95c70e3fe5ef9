//go:build integration

package monitoring

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// exported holds the label values of each metric, by metric and label.
type exported map[string]map[string][]string

var (
	seriesLine = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? \S+$`)
	labelPair  = regexp.MustCompile(`(\w+)(=~|!=|=)"([^"]*)"`)
	grouping   = regexp.MustCompile(`\b(?:by|on|without|ignoring) \(([^)]*)\)`)
	// operand matches a range, an offset, a number, or a name with its call or its label matchers.
	operand  = regexp.MustCompile(`\[[^\]]*\]|offset \w+|[\d.]+|(\w+)(\s*\(|\{[^}]*\})?`)
	template = regexp.MustCompile(`\{\{(?: \$labels\.)?(\w+) ?\}\}`)
)

// add records the series of a scrape, with the labels that Prometheus adds.
func (e exported) add(page string) {
	for _, series := range seriesLine.FindAllStringSubmatch(page, -1) {
		if e[series[1]] == nil {
			e[series[1]] = map[string][]string{"job": {"trellis"}, "instance": {"host:8222"}}
		}
		for _, pair := range labelPair.FindAllStringSubmatch(series[2], -1) {
			e[series[1]][pair[1]] = append(e[series[1]][pair[1]], pair[3])
		}
	}
}

// check finds the first name in a PromQL expression, or in the text that describes its result, that is not exported.
func (e exported) check(expression, text string) error {
	used := template.FindAllStringSubmatch(text, -1)
	for _, group := range grouping.FindAllStringSubmatch(expression, -1) {
		kept := strings.Split(group[1], ", ")
		for _, label := range used {
			if !slices.Contains(kept, label[1]) {
				return fmt.Errorf("the aggregation drops the label %s", label[1])
			}
		}
		for _, label := range kept {
			used = append(used, []string{"", label})
		}
	}
	metrics := 0
	for _, match := range operand.FindAllStringSubmatch(grouping.ReplaceAllString(expression, ""), -1) {
		name := match[1]
		isOperator := slices.Contains([]string{"and", "or", "unless"}, name)
		if name == "" || isOperator || strings.HasSuffix(match[2], "(") {
			continue
		}
		metrics++
		labels := e[name]
		if labels == nil {
			return fmt.Errorf("no server exports %s", name)
		}
		for _, label := range used {
			if labels[label[1]] == nil {
				return fmt.Errorf("%s has no label %s", name, label[1])
			}
		}
		for _, pair := range labelPair.FindAllStringSubmatch(match[2], -1) {
			if values := labels[pair[1]]; values == nil || pair[2] != "=~" && !slices.Contains(values, pair[3]) {
				return fmt.Errorf("%s has no series for %s", name, pair[0])
			}
		}
	}
	if metrics == 0 {
		return fmt.Errorf("no metric in %q", expression)
	}
	return nil
}

func readRepositoryFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// promQuery is an expression with its legend or summary.
type promQuery struct{ Expr, LegendFormat string }

func dashboardQueries(t *testing.T) (queries []promQuery) {
	var dashboard struct {
		Templating struct{ List []struct{ Definition string } }
		Panels     []struct{ Targets []promQuery }
	}
	text := readRepositoryFile(t, "deploy/grafana/trellis.json")
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		queries = append(queries, panel.Targets...)
	}
	if n := strings.Count(text, `"expr"`); n == 0 || n != len(queries) {
		t.Fatalf("found %d of the dashboard's %d queries", len(queries), n)
	}
	for _, variable := range dashboard.Templating.List {
		if arguments, ok := strings.CutPrefix(variable.Definition, "label_values("); ok {
			metric, label, _ := strings.Cut(strings.TrimSuffix(arguments, ")"), ", ")
			queries = append(queries, promQuery{metric, "{{" + label + "}}"})
		}
	}
	return queries
}

func alertQueries(t *testing.T) (queries []promQuery) {
	parts := regexp.MustCompile(`(?s)expr: (?:>-)?(.*?)\n\s+(?:for|labels):(.*)`)
	for _, rule := range strings.Split(readRepositoryFile(t, "deploy/prometheus/alerts.yml"), "- alert:")[1:] {
		match := parts.FindStringSubmatch(rule)
		if match == nil {
			t.Fatalf("no expression in the rule%s", rule)
		}
		queries = append(queries, promQuery{match[1], match[2]})
	}
	if len(queries) == 0 {
		t.Fatal("there are no alert rules")
	}
	return queries
}

// startEveryFeature starts a JetStream cluster of two servers, of which the first has a plugin, and a leaf node whose
// gateway leads nowhere.
func startEveryFeature(t *testing.T) (servers []*server.Server, sites []*web.Site) {
	module, err := filepath.Abs("../../../examples/guests/tenant/c/tenant.wasm")
	if err != nil {
		t.Fatal(err)
	}
	routes, hub := []string{freeport.Addr(t), freeport.Addr(t)}, freeport.Addr(t)
	member := func(i int) string {
		return fmt.Sprintf(`server_name: n%d
			jetstream { store_dir: state }
			accounts { APP { jetstream: enabled, users: [{user: u, password: p}] } }
			no_auth_user: u
			cluster { name: C, listen: %q, routes: ["nats://%s"] }
			`, i, routes[i], routes[1-i])
	}
	for _, config := range []string{
		member(0) + fmt.Sprintf(`mqtt { listen: "127.0.0.1:-1", stream_replicas: 2 }
			websocket { listen: "127.0.0.1:-1", no_tls: true }
			leafnodes { listen: %q }
			modules { webhooks { endpoints: [{ name: w, account: APP, stream: S, consumer: absent
				url: "http://127.0.0.1:1", secrets: "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz" }] } }
			transforms: [{name: t, wasm: %q, on: publish, subjects: "t.>", emit: "T.t.>", config: {tenant: t}
				grants: {state: 1KB}}]`,
			hub, module),
		member(1),
		fmt.Sprintf(`accounts { APP {}, SYS {} }, system_account: SYS
			leafnodes { remotes: [{url: "nats://u:p@%s", account: APP}] }
			gateway { name: edge, listen: "127.0.0.1:-1", gateways: [{name: far, url: "nats://%s"}] }`,
			hub, freeport.Addr(t)),
	} {
		s, site := start(t, config)
		servers, sites = append(servers, s), append(sites, site)
	}
	for _, site := range sites[:2] {
		poll.Until(t, func() error {
			if health := site.Request("GET", "/healthz"); health.Status != 200 {
				return fmt.Errorf("not healthy: %s", health.Body)
			}
			return nil
		})
	}
	nc := natsgo.Connect(t, servers[0].URL(""))
	request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"num_replicas":2}`)
	request(t, nc, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"}}`)
	request(t, nc, "$JS.API.STREAM.CREATE.F", `{"name":"F","sources":[{"name":"S"}]}`)
	request(t, nc, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c"}}`)
	mqtt.Open(t, mqtt.Addr(servers[0]), 5, mqtt.Connect{ID: "device"})
	return servers, sites
}

// Followers report a backlog of 0, or in release 0.9 that of their leader.
func TestDashboardAndAlertsReadConsumersFromTheirLeaders(t *testing.T) {
	t.Parallel()
	var checked int
	for _, q := range slices.Concat(dashboardQueries(t), alertQueries(t)) {
		if !strings.Contains(q.Expr, "jetstream_consumer_") {
			continue
		}
		checked++
		if !strings.Contains(q.Expr, `is_consumer_leader="true"`) {
			t.Errorf("this query also reads followers: %s", q.Expr)
		}
	}
	if checked == 0 {
		t.Error("no query reads a consumer")
	}
}

func TestDashboardAlertsAndDocsNameOnlyExportedMetrics(t *testing.T) {
	t.Parallel()
	queries := slices.Concat(dashboardQueries(t), alertQueries(t))
	_, table, _ := strings.Cut(readRepositoryFile(t, "docs/reference/metrics.md"), "### Replication")
	for _, name := range metricNames(metricRow, table, 1) {
		queries = append(queries, promQuery{Expr: name})
	}
	servers, sites := startEveryFeature(t)
	all := make(exported)
	all.add("up 1\n") // recorded by Prometheus itself
	if runtime.GOOS != "linux" {
		all.add("process_start_time_seconds 1\n")
	}
	poll.Until(t, func() error {
		for _, site := range sites {
			all.add(site.Get("/metrics").Body)
		}
		for _, q := range queries {
			if err := all.check(q.Expr, q.LegendFormat); err != nil {
				return fmt.Errorf("%s: %w", q.Expr, err)
			}
		}
		return nil
	})

	t.Run("the check notices wrong names", func(t *testing.T) {
		for _, q := range []promQuery{
			{"rate(gnatsd_varz_absent[5m])", ""}, {"up / absent_metric", ""}, {`up{server="a"}`, ""},
			{`gnatsd_jsz_streams{status="fine"}`, ""}, {"sum by (qos) (up)", ""}, {"up", "{{ $labels.qos }}"},
			{"sum by (job) (up)", "{{instance}}"},
		} {
			if all.check(q.Expr, q.LegendFormat) == nil {
				t.Errorf("%v passes", q)
			}
		}
	})
	t.Run("a lost quorum shows in the replication metrics", func(t *testing.T) {
		awaitSamples(t, sites[0], [][3]string{
			{"gnatsd_jsz_meta_has_leader", "", "1"}, {"gnatsd_jsz_meta_cluster_size", "", "2"},
			{"gnatsd_jsz_streams", `status="degraded"`, "0"}, {"gnatsd_mqtt_sessions", `account="APP"`, "1"},
		})
		servers[1].Stop()
		awaitSamples(t, sites[0], [][3]string{
			{"gnatsd_jsz_meta_has_leader", "", "0"}, {"gnatsd_jsz_meta_offline_peers", "", "1"},
			{"gnatsd_jsz_streams", `status="leaderless"`, "6"}, // S and the five of MQTT
		})
	})
}
