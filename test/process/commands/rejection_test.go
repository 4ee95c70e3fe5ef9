//go:build integration

package commands

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// startRejecting starts a server with a stream S, whose subjects "publish" and "ingest" are rejected on those hooks.
func startRejecting(t *testing.T) (url string, js jetstream.JetStream, stream jetstream.Stream) {
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: data }
		BAN: {rules: [{reject: '"no \\ \"tea\""'}]}
		transforms: [
			{name: publish, driver: rule, on: publish, subjects: [publish, "$JS.API.DIRECT.GET.S.x"], config: $BAN}
			{name: ingest, driver: rule, on: ingest, subjects: ingest, config: $BAN}
		]`})
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(server.Patience))
	if err != nil {
		t.Fatal(err)
	}
	stream, err = js.CreateStream(t.Context(),
		jetstream.StreamConfig{Name: "S", Subjects: []string{"publish", "ingest", "open"}, AllowDirect: true})
	if err != nil {
		t.Fatal(err)
	}
	return s.URL(""), js, stream
}

func TestAStreamsPublisherReadsTheSameRejectionFromBothHooks(t *testing.T) {
	t.Parallel()
	_, js, stream := startRejecting(t)
	for _, hook := range []string{"publish", "ingest"} {
		_, err := js.Publish(t.Context(), hook, []byte("x"))
		want := jetstream.APIError{Code: 503, ErrorCode: 10077, Description: "rejected by " + hook + `: no \ "tea"`}
		if got, ok := errors.AsType[*jetstream.APIError](err); !ok || *got != want {
			t.Errorf("%s: %v", hook, err)
		}
	}
	_, err := stream.GetLastMsgForSubject(t.Context(), "x")
	if err == nil || err.Error() != `nats: rejected by publish: no \ "tea"` {
		t.Errorf("a rejected direct get gives %v", err)
	}
}

func TestRequestFailsWhenItIsRefused(t *testing.T) {
	t.Parallel()
	url, _, _ := startRejecting(t)
	request := func(args ...string) result {
		return run(t, append([]string{"request", "-s", url, "-timeout", "1m"}, args...)...)
	}
	for subject, reason := range map[string]string{
		"publish": "rejected by publish: no", "ingest": "rejected by ingest: no", "$JS.API.DIRECT.GET.S.open": "404",
	} {
		if r := request("-raw", subject, "").expect(t, fails, reason); r.stdout != "" {
			t.Errorf("%s: printed %q", subject, r.stdout)
		}
	}
	request("publish", "x").expect(t, fails, "rejected by publish: no")

	request("open", "tea", "-H", "Status: 500").expect(t, succeeds)
	request("$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c"}}`).expect(t, succeeds)
	request("$JS.API.CONSUMER.MSG.NEXT.S.c", `{"batch":2,"no_wait":true}`, "-replies", "2").expect(t, succeeds, "tea")
}

func TestRequestWithFailFailsOnAReportedError(t *testing.T) {
	t.Parallel()
	url, _, _ := startRejecting(t)
	nc, err := nats.Connect(url, nats.Timeout(server.Patience)) // not recorded: it gets imitations of JetStream's errors
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	_, err = nc.Subscribe("echo", func(m *nats.Msg) { _ = m.RespondMsg(&nats.Msg{Header: m.Header, Data: m.Data}) })
	if err := errors.Join(err, nc.FlushTimeout(server.Patience)); err != nil {
		t.Fatal(err)
	}
	request := func(args ...string) result {
		return run(t, append([]string{"request", "-s", url, "-timeout", "1m"}, args...)...)
	}
	request("$JS.API.STREAM.INFO.NONE", "").expect(t, succeeds, "stream not found")
	for want, args := range map[string][]string{
		`JetStream error 10059 "stream not found"`: {"$JS.API.STREAM.INFO.NONE", ""},
		"JetStream error 10071":                    {"open", "x", "-H", "Nats-Expected-Last-Sequence: 7"},
		`error 400 "bad"`:                          {"echo", `{"error": {"code": 400, "description": "bad"}}`},
		`error invalid "bad"`:                      {"echo", `{"error": {"code": "invalid", "description": "bad"}}`},
		`service error 500 "down"`: {
			"echo", "", "-H", "Nats-Service-Error: down", "-H", "Nats-Service-Error-Code: 500",
		},
	} {
		if r := request(append(args, "--fail")...).expect(t, fails, want); r.stdout != "" {
			t.Errorf("%v: printed %q", args, r.stdout)
		}
	}
	request("--fail", "$JS.API.STREAM.INFO.S", "").expect(t, succeeds, `"name":"S"`)
	request("--fail", "echo", `{"error": null}`).expect(t, succeeds, "null")
}

func TestCommandsReceiveRepliesBelowTheInboxPrefix(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: data }
		authorization { users: [{user: ann, password: a, permissions: {subscribe: ["_INBOX.ann.>", "work.>"]}}] }`})
	ann := func(args ...string) result {
		return run(t, append(args, "-s", s.URL(""), "-user", "ann", "-password", "a")...)
	}
	ann("request", "$JS.API.INFO", "", "-timeout", "1m", "--inbox-prefix", "_INBOX.ann").expect(t, succeeds, "streams")
	ann("bench", "request", "work.a", "-msgs", "3", "--inbox-prefix", "_INBOX.ann").expect(t, succeeds)
	ann("request", "$JS.API.INFO", "", "-timeout", "1m").expect(t, fails, "name it with -inbox-prefix")
	for _, prefix := range []string{"", "_INBOX.ann.", "_INBOX.*", "a b"} {
		ann("request", "a", "", "--inbox-prefix", prefix).expect(t, misused, "want a subject without wildcards")
	}
}
