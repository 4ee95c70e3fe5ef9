package commands

import (
	"errors"
	"testing"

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
