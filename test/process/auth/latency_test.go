//go:build integration

package auth

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// measured is a server whose account A exports a measured service that B imports.
type measured struct {
	server    *server.Server
	exporter  *responder
	requester *wire.Conn
	metrics   *wire.Conn // a connection of A that gets the metrics
}

func newMeasured(t *testing.T, sampling, threshold string) *measured {
	t.Helper()
	s := start(t, parties("A", fmt.Sprintf(`exports: [ { service: svc, threshold: %q, latency: { sampling: %s, subject: lat } } ]`, threshold, sampling),
		"B", `imports: [ { service: { account: A, subject: svc } } ]`))
	m := &measured{s, &responder{in(t, s, "a", hears, `"name":"responder"`)}, in(t, s, "b", asks), in(t, s, "a")}
	m.metrics.Send("SUB lat 1\r\n")
	m.metrics.Sync()
	return m
}

func (m *measured) serve() {
	m.exporter.Send("SUB svc 1\r\n")
	m.exporter.Sync()
}

// metric awaits the next metric.
func (m *measured) metric(t *testing.T) map[string]any {
	t.Helper()
	_, body, _ := strings.Cut(m.metrics.Next(), "\r\n")
	var got map[string]any
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatalf("metric %q: %v", body, err)
	}
	return got
}

// expect awaits a metric of the status and checks what every metric has.
func (m *measured) expect(t *testing.T, status float64, description string) map[string]any {
	t.Helper()
	got := m.metric(t)
	if got["status"] != status || (got["description"] != description && description != "") {
		t.Errorf("status %v %v, want %v %s", got["status"], got["description"], status, description)
	}
	if got["type"] != "io.nats.server.metric.v1.service_latency" || got["id"] == "" {
		t.Errorf("type %v, id %v", got["type"], got["id"])
	}
	for _, key := range []string{"timestamp", "start"} {
		if _, err := time.Parse(time.RFC3339, fmt.Sprint(got[key])); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
	for _, key := range []string{"service", "system", "total"} {
		if n, ok := got[key].(float64); !ok || n < 0 {
			t.Errorf("%s is %v", key, got[key])
		}
	}
	if requestor, ok := got["requestor"].(map[string]any); !ok || requestor["acc"] != "B" || len(requestor) != 2 {
		t.Errorf("requestor %v", got["requestor"])
	}
	return got
}

func TestLatency(t *testing.T) {
	t.Parallel()
	t.Run("spec 03 #99 latency metrics for each status", func(t *testing.T) {
		t.Parallel()
		m := newMeasured(t, "100", "1h")
		b := m.requester
		b.Send("SUB inbox 1\r\n", wire.PubReply("svc", "inbox", "q"))
		m.expect(t, 503, "Service Unavailable")
		b.Expect(wire.NoResponders("svc", "inbox", "1"))
		m.serve()
		b.Send(wire.PubReply("svc", "inbox", "q"))
		m.exporter.Send(wire.Pub(m.exporter.measuredRequest(t), "answer"))
		b.Expect(wire.Msg("inbox", "1", "answer"))
		got := m.expect(t, 200, "")
		if responder, _ := got["responder"].(map[string]any); responder["acc"] != "A" || responder["name"] != "responder" || responder["kind"] != "Client" {
			t.Errorf("responder %v", got["responder"])
		}
		if got["total"].(float64) <= 0 || got["header"] != nil {
			t.Errorf("metric %v", got)
		}
		b.Send(wire.Pub("svc", "q"))
		m.expect(t, 400, "Bad Request")
		m.exporter.Next()
		b.Send(wire.PubReply("svc", "inbox", "q"))
		m.exporter.measuredRequest(t)
		b.Send("UNSUB 1\r\n")
		m.expect(t, 408, "Request Timeout")
		b.Sync()
		m.metrics.Sync()

		// Only the request that is to time out gets a short threshold.
		m = newMeasured(t, "100", "200ms")
		m.serve()
		m.requester.Send("SUB inbox 1\r\n", wire.PubReply("svc", "inbox", "q"))
		late := m.exporter.measuredRequest(t)
		m.expect(t, 504, "Service Timeout")
		m.exporter.Send(wire.Pub(late, "late"))
		m.exporter.Sync()
		m.requester.Sync()
		m.metrics.Sync()
	})
	t.Run("spec 03 #100 trace headers trigger latency sampling", func(t *testing.T) {
		t.Parallel()
		m := newMeasured(t, "headers", "5s")
		m.serve()
		m.requester.Send("SUB inbox 1\r\n")
		for _, c := range []struct {
			headers string
			want    []string // nil: not sampled
		}{
			{"Other: x", nil},
			{"X-B3-Sampled: 1", []string{"X-B3-Sampled"}},
			{"X-B3-Sampled: 0\r\nX-B3-TraceId: 1", nil},
			{"X-B3-TraceId: 80f\r\nX-B3-SpanId: 5\r\nX-B3-ParentSpanId: 4\r\nOther: x", []string{"X-B3-Parentspanid", "X-B3-Spanid", "X-B3-Traceid"}},
			{"B3: 0", nil},
			{"B3: a-b-0-c", nil},
			{"B3: a-b-1-c", []string{"B3"}},
			{"B3: a-b", []string{"B3"}},
			{"Traceparent: 00-4-5-00", nil},
			{"Traceparent: 00-4-5-01\r\nTracestate: y", []string{"Traceparent", "Tracestate"}},
			{"Uber-Trace-Id: a:b:c:0", nil},
			{"Uber-Trace-Id: a:b:c:1\r\nUberctx-X: k\r\nOther: x", []string{"Uber-Trace-Id", "Uberctx-X"}},
		} {
			m.requester.Send(wire.HPub("svc inbox", "NATS/1.0\r\n"+c.headers+"\r\n\r\n", "q"))
			if c.want == nil {
				m.exporter.Send(wire.Pub(m.exporter.request(t, "svc").reply, "answer"))
			} else {
				m.exporter.Send(wire.Pub(m.exporter.measuredRequest(t), "answer"))
			}
			m.requester.Expect(wire.Msg("inbox", "1", "answer"))
			if c.want == nil {
				m.metrics.Sync()
				continue
			}
			header, _ := m.expect(t, 200, "")["header"].(map[string]any)
			if got := slices.Sorted(maps.Keys(header)); !slices.Equal(got, c.want) {
				t.Errorf("%q: headers %v, want %v", c.headers, got, c.want)
			}
		}
	})
}

// measuredRequest awaits a request that is measured and returns its reply subject.
func (r *responder) measuredRequest(t *testing.T) string {
	t.Helper()
	fields := strings.Fields(r.Next())
	if len(fields) < 4 || !strings.HasPrefix(fields[3], "_R_.") || !strings.HasSuffix(fields[3], ".T") || len(fields[3]) != len("_R_.123456.123456.12345678.T") {
		t.Fatalf("a measured request is %v", fields)
	}
	return fields[3]
}
