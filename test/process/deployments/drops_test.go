//go:build integration

package deployments

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/server"
)

// expectResponse sends a request with header fields, given as names and values, and checks a part of the response.
func (s *filterSite) expectResponse(t *testing.T, want, subject, payload string, fields ...string) {
	t.Helper()
	m := &nats.Msg{Subject: subject, Data: []byte(payload), Header: nats.Header{}}
	for i := 0; i < len(fields); i += 2 {
		m.Header.Set(fields[i], fields[i+1])
	}
	response, err := s.conn.RequestMsg(m, server.Patience)
	check(t, err)
	if !strings.Contains(string(response.Data), want) {
		t.Errorf("%s on %s with %q: got %s, want %s", payload, subject, fields, response.Data, want)
	}
}

// expectSilence checks that a request has no response when the stream "ingest" has acknowledged a later one.
func (s *filterSite) expectSilence(t *testing.T, subject, payload string) {
	t.Helper()
	inbox := s.conn.NewInbox()
	responses, err := s.conn.SubscribeSync(inbox + ".*")
	check(t, err)
	check(t, s.conn.PublishRequest(subject, inbox+".first", []byte(payload)))
	check(t, s.conn.PublishRequest("ingest.later", inbox+".later", nil))
	if m := next(t, responses); m.Subject != inbox+".later" {
		t.Errorf("%s on %s is answered with %s", payload, subject, m.Data)
	}
}

func TestDropIsAnErrorWhereSuccessWouldBeFalse(t *testing.T) {
	onOneServerAndThree(t, func(t *testing.T, servers int) {
		s := startFilterSite(t, servers, "")
		for _, hook := range storingHooks {
			refusal := "rejected by " + hook + ": the message was dropped"
			for name, subject := range map[string]string{"KV_": "$KV." + hook + ".key", "OBJ_": "$O." + hook + ".C.1"} {
				s.addStream(t, jetstream.StreamConfig{Name: name + hook, Subjects: []string{subject}})
				s.expectResponse(t, refusal, subject, "drop")
			}
			for name, value := range map[string]string{
				"Nats-Expected-Last-Sequence": "0", "Nats-Expected-Last-Subject-Sequence": "0",
				"Nats-Expected-Last-Msg-Id": "a", "Nats-Expected-Stream": "other", "Nats-Rollup": "sub",
				"Nats-Incr": "+1", "Nats-Schedule-Next": "purge",
			} {
				s.expectResponse(t, refusal, hook+".a", "drop", name, value)
			}
			s.expectResponse(t, dropAck(hook, hook), hook+".a", "drop", "Nats-Expected-Stream", hook)
		}
	})
}

func TestDropFailsItsAtomicBatch(t *testing.T) {
	t.Parallel()
	s := startFilterSite(t, 1, "")
	for _, hook := range storingHooks {
		for dropped := 1; dropped <= 3; dropped++ {
			for n := 1; n <= 3; n++ {
				fields := []string{"Nats-Batch-Id", fmt.Sprint(dropped), "Nats-Batch-Sequence", fmt.Sprint(n)}
				if n == 3 {
					fields = append(fields, "Nats-Batch-Commit", "1")
				}
				switch {
				case n < dropped:
					s.expectResponse(t, "", hook+".a", "keep", fields...)
				case n == dropped:
					s.expectResponse(t, "a message of a batch must be stored", hook+".a", "drop", fields...)
				default:
					s.expectResponse(t, "incomplete", hook+".a", "keep", fields...)
				}
			}
		}
		if n := s.count(t, hook, hook+".a"); n != 0 {
			t.Errorf("%s has stored %d messages", hook, n)
		}
	}
}

func TestDropInAFastBatchIsReportedAsAnError(t *testing.T) {
	t.Parallel()
	s := startFilterSite(t, 1, "")
	for _, hook := range storingHooks {
		config := fmt.Sprintf(`{"name": %q, "subjects": ["%[1]s.>"], "allow_batched": true}`, hook)
		s.expectResponse(t, `"allow_batched":true`, "$JS.API.STREAM.UPDATE."+hook, config)
		for _, gaps := range []string{"ok", "fail"} {
			prefix := fmt.Sprintf("%s.%s.10.%[2]s.", s.conn.NewInbox(), gaps)
			responses, err := s.conn.SubscribeSync(prefix + ">")
			check(t, err)
			check(t, s.conn.PublishRequest(hook+".a", prefix+"1.0.$FI", []byte("keep")))
			next(t, responses)
			check(t, s.conn.PublishRequest(hook+".a", prefix+"2.1.$FI", []byte("drop")))
			m := next(t, responses)
			for strings.HasPrefix(string(m.Data), `{"type":"ack"`) { // flow control
				m = next(t, responses)
			}
			if !strings.Contains(string(m.Data), "a message of a batch must be stored") {
				t.Errorf("%s with gaps %s: got %s", hook, gaps, m.Data)
			}
		}
	}
}

func TestOnlyAVerdictForAnAcknowledgingStreamIsAnswered(t *testing.T) {
	t.Parallel()
	before := obeying("renamed", "publish", "subjects: [raw, publish.service], on_drop: ack, order: -1") +
		`{ name: rename, driver: mapping, on: publish, subjects: [raw, publish.service], emit: ">", order: -1,
		   config: { mappings: { raw: ingest.raw, "publish.service": service } } }` + "\n"
	for _, hook := range storingHooks {
		before += obeying("lossy-"+hook, hook, "on_drop: ack, on_error: drop, subjects: "+hook+".lossy") +
			obeying("silent-"+hook, hook, "subjects: "+hook+".silent")
	}
	s := startFilterSite(t, 1, before)
	s.addStream(t, jetstream.StreamConfig{Name: "AUDIT", Subjects: []string{"audited.>"}, NoAck: true})
	s.entry.as("app").subscribe(">") // a service that does not respond
	s.expectResponse(t, dropAck("ingest", "renamed"), "raw", "drop")
	for _, subject := range []string{"service.publish.a", "audited.publish.a", "audited.ingest.a", "publish.service"} {
		s.expectSilence(t, subject, "drop")
	}
	for _, hook := range storingHooks {
		s.expectSilence(t, hook+".lossy", "fail")
		s.expectSilence(t, hook+".lossy", "1025")
		s.expectSilence(t, hook+".silent", "drop")
		s.expectSilence(t, hook+".silent", "0")
	}
	s.entry.Stop()
	log := ""
	for _, line := range s.entry.Log() {
		log += line.Text + "\n"
	}
	for _, warning := range []string{
		`"silent-publish" has dropped a message for stream "publish"`,
		`"silent-ingest" has dropped a message for stream "ingest"`,
		`"publish" has dropped a request`,
	} {
		if n := strings.Count(log, warning); n != 1 {
			t.Errorf("the log has %d lines with %s", n, warning)
		}
	}
}

func TestSplitMessageIsAnsweredAsDroppedOnlyIfNoPartIsLeft(t *testing.T) {
	onOneServerAndThree(t, func(t *testing.T, servers int) {
		s := startFilterSite(t, servers, "")
		s.addStream(t, jetstream.StreamConfig{Name: "second", Subjects: []string{"second.>"}})
		scatter := with(scriptOn("publish", "parts"), `"emit": ">", "order": -1`)
		scatter.Name = "scatter"
		s.entry.as("sys").deploy(scatter,
			script(t, `return Object.entries(o).map(([subject, text]) => ({ subject, text }))`))
		for _, c := range [][2]string{
			{`{"publish.a": "drop", "publish.b": "drop"}`, dropAck("publish", "publish")},
			{`{"ingest.a": "drop", "ingest.b": "drop"}`, dropAck("ingest", "ingest")},
			{`{"ingest.a": "drop", "second.ingest.b": "drop"}`, `"seq":0,"dropped_by":"ingest"`},
			{`{"ingest.a": "drop", "second.ingest.b": "keep"}`, `{"stream":"second","seq":1}`},
			{`{"publish.a": "keep", "publish.b": "drop"}`, `{"stream":"publish","seq":1}`},
			{`{"publish.a": "512", "publish.b": "512"}`, `{"stream":"publish","seq":2}`},
			{`{"publish.a": "512", "publish.b": "513"}`, "at most 1024"},
		} {
			s.expectResponse(t, c[1], "parts", c[0])
		}
	})
}

func TestAnswerForDroppedPartsDoesNotDependOnTheirOrder(t *testing.T) {
	onOneServerAndThree(t, func(t *testing.T, servers int) {
		s := startFilterSite(t, servers, "")
		scatter := with(scriptOn("publish", "parts"), `"emit": ">", "order": -1`)
		scatter.Name = "scatter"
		s.entry.as("sys").deploy(scatter, script(t, `return o.map(([subject, text]) => ({ subject, text }))`))
		s.entry.as("app").subscribe("watched")
		for _, hook := range storingHooks {
			s.addStream(t, jetstream.StreamConfig{Name: "KV_" + hook, Subjects: []string{"$KV." + hook + ".>"}})
			dropped := `["` + hook + `.a", "drop"]`
			for other, want := range map[string]string{
				`["$KV.` + hook + `.key", "drop"]`: "a write to a bucket must be stored",
				`["plain.publish.a", "drop"]`:      dropAck(hook, hook),
				`["watched", "keep"]`:              dropAck(hook, hook),
				`["unwatched", "keep"]`:            dropAck(hook, hook),
			} {
				s.expectResponse(t, want, "parts", "["+dropped+","+other+"]")
				s.expectResponse(t, want, "parts", "["+other+","+dropped+"]")
			}
		}
	})
}

func TestTenantsDropIsAnsweredForAStreamBehindAServiceImport(t *testing.T) {
	t.Parallel()
	p := newProcess(t, "n1", jetStream+block)
	p.options.Config = strings.NewReplacer(
		"APP { ", "APP { exports: [{ service: orders }], ",
		"OTHER { ", "OTHER { imports: [{ service: { account: APP, subject: orders }, to: shop }], ",
	).Replace(p.options.Config)
	p.start()
	_, err := p.as("app").jetStream().CreateStream(t.Context(), jetstream.StreamConfig{Name: "orders"})
	check(t, err)
	other := p.as("other")
	other.deploy(with(scriptOn("publish", "shop"), `"on_drop": "ack"`), scriptOf(t, obeyPayload))
	if got := string(other.pass("shop", "drop").Data); got != dropAck("orders", "OTHER/publish") {
		t.Errorf("got %s", got)
	}
	_, err = other.Deploy(t.Context(), with(scriptOn("deliver", "shop"), `"on_drop": "ack"`), scriptOf(t, obeyPayload))
	expectError(t, err, api.Invalid, "only on the hooks publish and ingest")
}

func TestPartsOfASplitAreBoundedInBytes(t *testing.T) {
	t.Parallel()
	app := startSingle(t, jetStream+block+"max_payload: 64KB").as("app")
	js := app.jetStream()
	for _, hook := range storingHooks {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: hook})
		check(t, err)
		app.deploy(scriptOn(hook, hook), scriptOf(t, `export default () => Array(1024).fill({ headers: { A: 1 } })`))
		_, err = js.Publish(t.Context(), hook, make([]byte, 17<<10))
		if err == nil || !strings.Contains(err.Error(), "at most 256 times max_payload") {
			t.Errorf("%s: got %v", hook, err)
		}
	}
}

func TestFailedPartKeepsADropFromBeingAcknowledged(t *testing.T) {
	onOneServerAndThree(t, func(t *testing.T, servers int) {
		path := filepath.Join(t.TempDir(), "scatter.js")
		check(t, os.WriteFile(path, []byte("export default m => m.json()"), 0o600))
		scatter := fmt.Sprintf("{ name: scatter, script: %q, on: publish, subjects: parts, emit: \">\" }\n", path)
		const lossy = "on_drop: ack, on_error: drop, subjects: "
		s := startFilterSite(t, servers, scatter+obeying("early", "publish", lossy+"publish.a")+
			obeying("late", "ingest", lossy+"[ingest.a, second]"))
		s.addStream(t, jetstream.StreamConfig{Name: "second"})
		behindLeaf := s.leafClient(t, "transforms: ["+scatter+"]\n")
		subjects, verdicts := []string{"publish.a", "ingest.a", "second"}, []string{"keep", "drop", "fail"}
		var parts []string
		for _, subject := range subjects {
			for _, verdict := range verdicts {
				parts = append(parts, fmt.Sprintf(`{"subject": %q, "text": %q}`, subject, verdict))
			}
		}
		for _, conn := range []*nats.Conn{s.conn, behindLeaf} {
			checkPairs(t, conn, parts)
		}
	})
}

// checkPairs publishes each pair of parts as one message, and checks that it gets the right response, and no other.
func checkPairs(t *testing.T, conn *nats.Conn, parts []string) {
	inboxes := map[string]*nats.Subscription{}
	for _, first := range parts {
		for _, second := range slices.Backward(parts) { // the last pair has a response, which follows any stray one
			pair := "[" + first + "," + second + "]"
			inbox, err := conn.SubscribeSync(conn.NewInbox())
			check(t, err)
			inboxes[pair] = inbox
			check(t, conn.PublishRequest("parts", inbox.Subject, []byte(pair)))
			stored := strings.Contains(pair, "keep")
			if !stored && strings.Contains(pair, "fail") {
				continue
			}
			got := string(next(t, inbox).Data)
			if strings.Contains(got, "error") || strings.Contains(got, "dropped_by") == stored {
				t.Errorf("%s: got %s", pair, got)
			}
		}
	}
	for pair, inbox := range inboxes {
		if n, _, _ := inbox.Pending(); n > 0 {
			t.Errorf("%s: got the stray response %s", pair, next(t, inbox).Data)
		}
	}
}
