//go:build integration

package plugins

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// startAudit starts a server with a script that may publish on "audit".
func startAudit(t *testing.T, hook, subjects, body string) (*testcluster.Server, *nats.Conn) {
	config := fmt.Sprintf(`max_payload: 64KB, transforms: [{ name: audit, on: %s, subjects: %q, %s
		grants { publish: audit } }]`, hook, subjects, scriptOf(t, "export default (msg, ctx) => {"+body+"}"))
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+config)
	return s, s.Connect(nats.UserInfo("ann", "pw"))
}

func callAPI(t *testing.T, nc *nats.Conn, endpoint, body string) {
	t.Helper()
	m, err := nc.Request("$JS.API."+endpoint, []byte(body), natsgo.Patience)
	must(t, err)
	var response struct{ Error any }
	must(t, json.Unmarshal(m.Data, &response))
	if response.Error != nil {
		t.Fatalf("%s: %s", endpoint, m.Data)
	}
}

func TestCopiedHeadersLoseAndEraseNoNote(t *testing.T) {
	t.Parallel()
	_, nc := startAudit(t, "publish", "$KV.b.>", `ctx.publish("audit", "note", { headers: msg.headers })`)
	callAPI(t, nc, "STREAM.CREATE.AUDIT", `{"name":"AUDIT","subjects":["audit"],"allow_rollup_hdrs":true}`)
	js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
	must(t, err)
	for _, key := range []string{"a", "b"} {
		revision, err := bucket.Create(key, nil)
		must(t, err)
		_, err = bucket.Update(key, []byte("value"), revision)
		must(t, err)
	}
	must(t, bucket.Purge("a"))
	_, err = js.Publish("$KV.b.c", []byte("value"), nats.ExpectStream("KV_b"), nats.MsgId("kept"))
	must(t, err)
	poll.Until(t, func() error {
		last, err := js.GetMsg("AUDIT", 6)
		if err == nil && last.Header.Get(nats.MsgIdHdr) != "kept" {
			t.Errorf("the last note has the header %v", last.Header)
		}
		return err
	})
	_, err = js.GetMsg("AUDIT", 1)
	must(t, err)
}

func TestDiscardedPublicationAboutAMarkerIsLogged(t *testing.T) {
	t.Parallel()
	const line = "reads the payload of a marker"
	for body, want := range map[string]int{
		`ctx.publish("audit", msg.text())`:                      1,
		`if (msg.json().total > 100) ctx.publish("audit", "!")`: 0,
	} {
		s, nc := startAudit(t, "publish", "$KV.b.>", body)
		js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
		must(t, err)
		bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
		must(t, err)
		must(t, bucket.Delete("key"))
		if got := s.Log.Count(line); got != want {
			t.Errorf("%s: %d lines in %q", body, got, s.Log.Lines())
		}
	}
}

func TestScriptLogsAMarkerOnce(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		`ctx.log("I was called"); ctx.publish("audit", msg.text())`,
		`ctx.log("I was called"); if (msg.json().public || ctx.publisher.user) return`,
		`if (msg.json().public || ctx.publisher.user) ctx.log("I was called")`,
	} {
		s, nc := startAudit(t, "publish", "$KV.b.>", body)
		js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
		must(t, err)
		bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
		must(t, err)
		must(t, bucket.Delete("key"))
		if got := s.Log.Count("I was called"); got != 1 {
			t.Errorf("%s: %d lines in %q", body, got, s.Log.Lines())
		}
	}
}

func TestOversizedPublicationNamesTheLimit(t *testing.T) {
	t.Parallel()
	_, nc := startAudit(t, "publish", "in", `ctx.publish("audit", "x".repeat(Number(msg.text())))`)
	for _, size := range []string{"65530", "100000", "5000000"} {
		response, err := nc.Request("in", []byte(size), natsgo.Patience)
		must(t, err)
		if got := response.Header.Get("Description"); !strings.Contains(got, "max_payload") {
			t.Errorf("%s bytes: %q", size, got)
		}
	}
}

// Each case has a stream OUT that refuses three messages, which the server then retries for a minute.
func TestRetryRepeatsNoPublication(t *testing.T) {
	const (
		full   = `{"name":"OUT","max_msg_size":%d,`
		note   = `ctx.publish("audit", "note");`
		source = full + `"sources":[{"name":"IN","subject_transforms":[{"src":"in.*","dest":"out.{{wildcard(1)}}"}]}]}`
		target = full + `"subjects":["out.*"]}`
	)
	const schedules = `{"name":"OUT","subjects":["in.*","out.*"],"allow_msg_schedules":true,"max_msg_size":%d}`
	for name, c := range map[string]struct{ hook, subjects, stream, body string }{
		"source on ingest":    {"ingest", "out.*", source, note},
		"rejected copy":       {"ingest", "out.*", source, note + `return ctx.reject("no")`},
		"forward on publish":  {"publish", "out.*", target, note},
		"forward on ingest":   {"ingest", "out.*", target, note},
		"schedule on publish": {"publish", "out.*", schedules, note + `return { text: "x".repeat(5000) }`},
		"schedule on ingest":  {"ingest", "out.*", schedules, note + `return { text: "x".repeat(5000) }`},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				_, nc := startAudit(t, c.hook, c.subjects, c.body)
				notes := natsgo.Subscribe(t, nc, "audit")
				callAPI(t, nc, "STREAM.CREATE.OUT", fmt.Sprintf(c.stream, 1000))
				if c.stream != schedules {
					createStream(t, nc, "IN", "in.*")
				}
				if c.stream == target {
					callAPI(t, nc, "CONSUMER.CREATE.IN.f", `{"stream_name":"IN","config":{"durable_name":"f",
						"ack_policy":"explicit","ack_wait":1000000000,"filter_subject":"in.*",
						"metadata":{"trellis.forward":"out.{{wildcard(1)}}"}}}`)
				}
				for n := range 3 {
					m := &nats.Msg{Subject: fmt.Sprint("in.", n), Data: make([]byte, 5000)}
					if c.stream == schedules {
						m.Data = []byte("small")
						m.Header = nats.Header{
							"Nats-Schedule": {"@at 1999-01-01T00:00:00Z"}, "Nats-Schedule-Target": {"out.due"},
						}
					}
					_, err := nc.RequestMsg(m, natsgo.Patience)
					must(t, err)
				}
				time.Sleep(time.Minute)
				callAPI(t, nc, "STREAM.UPDATE.OUT", fmt.Sprintf(c.stream, -1))
				time.Sleep(time.Minute)
				if got, _, _ := notes.Pending(); got != 3 {
					t.Errorf("%d notes about 3 messages", got)
				}
			})
		})
	}
}

func TestRetryOfASourceInAnotherAccountRepeatsNoPublication(t *testing.T) {
	for _, hook := range []string{"export", "import", "ingest"} {
		t.Run(hook, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startSingle(t, jetStream(t)+`accounts {
					A { jetstream: on, users: [{ user: ann, password: pw }]
						exports: [{ service: "$JS.API.CONSUMER.>" }, { service: "$JS.FC.>" }, { stream: "copies.>" }] }
					B { jetstream: on, users: [{ user: bob, password: pw }], imports: [
						{ service: { account: A, subject: "$JS.API.CONSUMER.>" }, to: "a.CONSUMER.>" }
						{ service: { account: A, subject: "$JS.FC.>" } }
						{ stream: { account: A, subject: "copies.>" } }] } }
					transforms: [{ name: audit, on: `+hook+`, subjects: "in.*", grants { publish: audit }, `+
					scriptOf(t, `export default (msg, ctx) => { ctx.publish("audit", "note") }`)+"}]")
				ann, bob := s.Connect(nats.UserInfo("ann", "pw")), s.Connect(nats.UserInfo("bob", "pw"))
				createStream(t, ann, "IN", "in.*")
				for n := range 3 {
					_, err := ann.Request(fmt.Sprint("in.", n), make([]byte, 5000), natsgo.Patience)
					must(t, err)
				}
				time.Sleep(time.Second)
				inA, inB := natsgo.Subscribe(t, ann, "audit"), natsgo.Subscribe(t, bob, "audit")
				callAPI(t, bob, "STREAM.CREATE.OUT", `{"name":"OUT","max_msg_size":1000,
					"sources":[{"name":"IN","external":{"api":"a","deliver":"copies"}}]}`)
				time.Sleep(time.Minute)
				a, _, _ := inA.Pending()
				b, _, _ := inB.Pending()
				if a+b != 3 {
					t.Errorf("%d and %d notes about 3 messages", a, b)
				}
			})
		})
	}
}

func TestEachFiringOfASchedulePublishes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, nc := startAudit(t, "publish", "out", `ctx.publish("audit", "note")`)
		notes := natsgo.Subscribe(t, nc, "audit")
		callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["in","out"],"allow_msg_schedules":true}`)
		_, err := nc.RequestMsg(&nats.Msg{Subject: "in", Data: []byte("same"), Header: nats.Header{
			"Nats-Schedule": {"@every 10s"}, "Nats-Schedule-Target": {"out"},
		}}, natsgo.Patience)
		must(t, err)
		time.Sleep(35 * time.Second)
		if got, _, _ := notes.Pending(); got != 3 {
			t.Errorf("%d notes about 3 firings", got)
		}
	})
}

func TestMessageIDOfAClientSuppressesNoPublication(t *testing.T) {
	t.Parallel()
	_, nc := startAudit(t, "ingest", "in", `ctx.publish("audit", "note")`)
	js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "IN", Subjects: []string{"in"}})
	must(t, err)
	notes, err := nc.SubscribeSync("audit")
	must(t, err)
	for _, id := range []string{"scheduled.1", "scheduled.1", "fwd.1", "fwd.1"} {
		_, err := js.Publish("in", nil, nats.MsgId(id))
		must(t, err)
		_, err = notes.NextMsg(testcluster.Patience)
		must(t, err)
	}
}
