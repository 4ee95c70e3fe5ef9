//go:build integration

package monitoring

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

const metricsConfig = "server_name: one\njetstream { store_dir: state, max_file: 1000000 }\n"

func request(t *testing.T, nc *nats.Conn, subject, body string) *nats.Msg {
	t.Helper()
	reply, err := nc.Request(subject, []byte(body), natsgo.Patience)
	if err != nil || strings.Contains(string(reply.Data), `"error"`) {
		t.Fatalf("%s: %v, %v", subject, reply, err)
	}
	return reply
}

// startWithStreams serves ORDERS with five messages, a mirror, a stream with two sources, and two consumers. The
// durable one has acknowledged one message and has another pending.
func startWithStreams(t *testing.T) (*server.Server, *web.Site) {
	s, site := start(t, metricsConfig)
	nc := natsgo.Connect(t, s.URL(""))
	request(t, nc, "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["o.*"],"max_msgs":100}`)
	request(t, nc, "$JS.API.STREAM.CREATE.COPY", `{"name":"COPY","mirror":{"name":"ORDERS"}}`)
	request(t, nc, "$JS.API.STREAM.CREATE.BOTH",
		`{"name":"BOTH","sources":[{"name":"ORDERS","filter_subject":"o.0"},{"name":"ORDERS","filter_subject":"o.1"}]}`)
	for i := range 5 {
		request(t, nc, fmt.Sprint("o.", i%2), "x")
	}
	request(t, nc, "$JS.API.CONSUMER.CREATE.ORDERS.brief",
		`{"stream_name":"ORDERS","config":{"name":"brief","inactive_threshold":3600000000000}}`)
	request(t, nc, "$JS.API.CONSUMER.CREATE.ORDERS.work", `{"stream_name":"ORDERS","config":{"durable_name":"work",
		"ack_policy":"explicit","ack_wait":3600000000000,"description":"a \"b\"\nc"}}`)
	request(t, nc, request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.work", "").Reply, "+ACK")
	request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.work", "")
	return s, site
}

// samples returns the values of a metric's series whose labels contain a text.
func samples(page, name, labels string) string {
	var values []string
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, name+"{") && strings.Contains(line, labels) {
			values = append(values, strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]))
		}
	}
	return strings.Join(values, " ")
}

func expectSamples(t *testing.T, page string, want [][3]string) {
	t.Helper()
	for _, w := range want {
		if got := samples(page, w[0], w[1]); got != w[2] {
			t.Errorf("%s{%s} is %q, want %q", w[0], w[1], got, w[2])
		}
	}
}

func TestMetricsShowStreamsAndConsumersUnderTheExportersNames(t *testing.T) {
	t.Parallel()
	_, site := startWithStreams(t)
	site.Until("/jsz", func(z web.Object) bool { return web.Number(t, z, "messages") == 15 })
	page := site.Get("/metrics").Body
	const orders, work = `stream_name="ORDERS"`, `consumer_name="work"`
	expectSamples(t, page, [][3]string{
		{"jetstream_server_jetstream_disabled", `server_name="one"`, "0"},
		{"jetstream_server_total_streams", "", "3"},
		{"jetstream_server_total_messages", "", "15"},
		{"gnatsd_varz_jetstream_config_max_storage", "", "1e+06"},
		{"jetstream_stream_total_messages", `account="$G",account_id="$G",account_name="$G"`, "5 5 5"},
		{"jetstream_stream_total_bytes", orders, "170"},
		{"jetstream_stream_limit_messages", orders, "100"},
		{"jetstream_stream_limit_bytes", orders, "-1"},
		{"jetstream_stream_first_seq", orders, "1"},
		{"jetstream_stream_last_seq", orders, "5"},
		{"jetstream_stream_subject_count", orders, "2"},
		{"jetstream_stream_consumer_count", orders, "2"},
		{"jetstream_stream_mirror_lag", `mirror_name="ORDERS"`, "0"},
		{"jetstream_stream_source_lag", `source_name="ORDERS"`, "0"},
		{"jetstream_consumer_num_pending", `consumer_desc="a \"b\"\nc"`, "3"},
		{"jetstream_consumer_num_ack_pending", work, "1"},
		{"jetstream_consumer_delivered_stream_seq", work, "2"},
		{"jetstream_consumer_ack_floor_stream_seq", work, "1"},
		{"jetstream_consumer_last_ack_seconds", `consumer_name="brief"`, ""},
		{"gnatsd_jsz_omitted", "", "0 0 0 0"},
	})

	document, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	const names = `((?:jetstream|gnatsd_varz_jetstream|gnatsd_jsz)_\w+)`
	served := metricNames(regexp.MustCompile(`(?m)^# HELP `+names), page, 1)
	singleServer, _, _ := strings.Cut(string(document), "### Replication") // dashboard_test.go has the rest
	_, streams, _ := strings.Cut(singleServer, "### Streams and consumers")
	listed := groupedMetrics(streams)
	if !slices.Equal(listed, served) {
		t.Errorf("docs/reference/metrics.md lists\n%v\nserved are\n%v", listed, served)
	}
}

func TestMetricsLimitBoundsTheSeriesOfStreams(t *testing.T) {
	t.Parallel()
	s, site := startWithStreams(t)
	s.Reload(metricsConfig + "metrics_limit: 1")
	expectSamples(t, site.Get("/metrics").Body, [][3]string{
		{"jetstream_server_total_streams", "", "3"},
		{"jetstream_stream_limit_bytes", "", "-1"},
		{"jetstream_consumer_num_pending", "", "3"}, // the durable one, although the other sorts first
		{"gnatsd_jsz_omitted", `kind="stream"`, "2"},
		{"gnatsd_jsz_omitted", `kind="consumer"`, "1"},
		{"gnatsd_jsz_omitted", `kind="source"`, "1"},
	})
	s.Reload(metricsConfig + "metrics_limit: 0")
	expectSamples(t, site.Get("/metrics").Body, [][3]string{
		{"jetstream_stream_limit_bytes", "", ""},
		{"jetstream_account_storage_used", "", ""},
		{"gnatsd_jsz_omitted", `kind="stream"`, "3"},
	})
}

func TestMetricsPrefixAndConnectionsFollowAReload(t *testing.T) {
	t.Parallel()
	s, site := startWithStreams(t)
	natsgo.Connect(t, s.URL(""), nats.Name("second"))
	start, err := time.Parse(time.RFC3339Nano, site.Object("/varz")["start"].(string))
	if err != nil {
		t.Fatal(err)
	}
	startValue := strconv.FormatFloat(float64(start.UnixMilli()), 'g', -1, 64)
	expectSamples(t, site.Get("/metrics").Body, [][3]string{
		{"gnatsd_varz_start", "", startValue},
		{"gnatsd_varz_http_req_stats_varz", "", "1"},
		{"gnatsd_accountz_client_connections", `account_id="$G"`, "2"},
		{"gnatsd_accountz_jetstream_enabled", "", "1 0"}, // $G and $SYS
		{"gnatsd_healthz_status_value", `value="ok"`, "1"},
		{"gnatsd_connz_in_msgs", "cid=", ""},
	})
	s.Reload(metricsConfig + "metrics_prefix: nats, metrics_connections: 1")
	page := site.Get("/metrics").Body
	expectSamples(t, page, [][3]string{
		{"nats_varz_start", "", startValue},
		{"nats_server_total_streams", "", "3"},
		{"nats_connz_pending_bytes", `lang="go"`, "0"},
		{"nats_connz_pending_bytes", `name="second"`, ""},
	})
	if regexp.MustCompile(`(?m)^(gnatsd|jetstream)_`).MatchString(page) || !strings.Contains(page, "\ngo_goroutines ") {
		t.Errorf("wrong names in:\n%s", page)
	}
}
