package differential

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// traceStreams publishes a traced message and describes the JetStream events of its trace.
func traceStreams(c *probeConn, subject, headers string) string {
	c.t.Helper()
	block := "NATS/1.0\r\nNats-Trace-Dest: " + c.inbox() + "\r\n" + headers + "\r\n"
	event := c.await(`"events"`, "HPUB %s %d %d\r\n%s\r\n", subject, len(block), len(block), block)[0]
	var trace struct {
		Events []struct {
			Type, Stream, Subject, Error string
			NoInterest                   bool
		}
	}
	if err := json.Unmarshal([]byte(event[strings.Index(event, "{"):]), &trace); err != nil {
		c.t.Fatal(err)
	}
	var described []string
	for _, e := range trace.Events {
		switch {
		case e.Type != "js":
		case e.Error != "": // the texts differ between the servers
			described = append(described, e.Stream+" refuses")
		default:
			described = append(described,
				fmt.Sprintf("%s stores %s, no interest: %v", e.Stream, e.Subject, e.NoInterest))
		}
	}
	return strings.Join(described, "; ")
}

func TestTracesShowStreams(t *testing.T) {
	t.Parallel()
	const only = "Nats-Trace-Only: true\r\n"
	p := newAccessPlan(t, realm.New(t))
	a, exporter := streamAccount(p), p.account()
	exporter.Claims.Exports.Add(&jwt.Export{Subject: "s.*", Type: jwt.Stream})
	a.Claims.Imports.Add(
		&jwt.Import{Account: exporter.Public, Subject: "s.open", Type: jwt.Stream, AllowTrace: true},
		&jwt.Import{Account: exporter.Public, Subject: "s.closed", Type: jwt.Stream})
	onBoth(t, p.start("jetstream { store_dir: data }\n"), func(t *testing.T, s *server.Server) {
		c, outside := loginWithInbox(t, s, a.User(), ""), loginWithInbox(t, s, exporter.User(), "")
		fillStream(c)
		c.ask("$JS.API.STREAM.CREATE.I", `{"name":"I","subjects":["i.*"],"storage":"memory","retention":"interest",`+
			`"subject_transform":{"src":"i.*","dest":"j.{{wildcard(1)}}"}}`, "did_create")
		for _, test := range []struct {
			by                     *probeConn
			subject, headers, want string
		}{
			{c, "s.only", only, "S stores s.only, no interest: false"},
			{c, "s.delivered", "", "S stores s.delivered, no interest: false"},
			{c, "s.x", only + "Nats-Expected-Stream: T\r\n", "S refuses"},
			{c, "s.x", "Nats-Expected-Last-Sequence: 99\r\n", "S refuses"},
			{c, "s.x", only + "Nats-Rollup: all\r\n", "S refuses"},
			{c, "i.x", only, "I stores j.x, no interest: true"},
			{c, "elsewhere", only, ""},
			{c, "$JS.API.STREAM.PURGE.S", only, ""},
			{outside, "s.open", only, "S stores s.open, no interest: false"},
			{outside, "s.closed", only, ""},
		} {
			if got := traceStreams(test.by, test.subject, test.headers); got != test.want {
				t.Errorf("%s with %q: %q, want %q", test.subject, test.headers, got, test.want)
			}
		}
		if ack := c.ask("s.end", "", `"seq"`)[0]; !strings.Contains(ack, `"seq":5`) {
			t.Errorf("only one traced message should be stored, but the next one got %s", ack)
		}
		if info := c.ask("$JS.API.STREAM.INFO.S", "", "state")[0]; !strings.Contains(info, `"messages":5`) {
			t.Errorf("the stream after a trace-only purge: %s", info)
		}
		m := c.ask("$JS.API.DIRECT.GET.S.s.delivered", "", "NATS/1.0")[0]
		if !strings.Contains(m, "Dest: trace disabled") {
			t.Errorf("stored %q", m)
		}
	})
}
