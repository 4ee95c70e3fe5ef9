package jetstream

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Consumers of a later version are kept and shown, and can be deleted.
func TestOfflineConsumers(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S"}`)
	s, err := js.account("$G").stream("S")
	if err != nil {
		t.Fatal(err)
	}
	reasons := map[string]string{
		"LATER": "unsupported - required API level: 6, current API level: 5",
		"FIELD": `unsupported - config error: json: unknown field "of_tomorrow"`,
	}
	for name, config := range map[string]string{"LATER": `"metadata":{"_nats.req.level":"6"}`,
		"FIELD": `"of_tomorrow":1`} {
		e, err := s.engine.AddConsumer(context.Background(), name, engine.ConsumerSettings{},
			[]byte(`{"config":{`+config+`}}`))
		if err != nil {
			t.Fatal(err)
		}
		if err := s.consumers.Recover(e); err == nil {
			t.Errorf("%s is served", name)
		}
	}
	var list api.ConsumerListResponse
	if c.call("CONSUMER.LIST.S", "", &list); len(list.Consumers) != 0 ||
		!slices.Equal(list.Missing, []string{"FIELD", "LATER"}) || !maps.Equal(list.Offline, reasons) {
		t.Errorf("%+v", list)
	}
	for name, reason := range reasons {
		for subject, body := range map[string]string{"INFO": "", "CREATE": `{"stream_name":"S","config":{}}`} {
			var answer api.ConsumerResponse
			c.call("CONSUMER."+subject+".S."+name, body, &answer)
			if answer.Error == nil || answer.Error.Code != 10195 ||
				answer.Error.Description != "consumer is offline: "+reason {
				t.Errorf("%s %s: %+v", subject, name, answer.Error)
			}
		}
	}
	var deleted api.SuccessResponse
	if c.call("CONSUMER.DELETE.S.LATER", "", &deleted); !deleted.Success {
		t.Errorf("%+v", deleted)
	}
	var created api.ConsumerResponse
	if c.call("CONSUMER.CREATE.S.LATER", `{"stream_name":"S","config":{}}`, &created); created.Error != nil {
		t.Errorf("%+v", created.Error)
	}
}

// Streams of a later version are kept and shown, and can be deleted.
func TestOfflineStreams(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S"}`)
	find := func(name, document string) {
		t.Helper()
		e, err := js.Engine.Create(context.Background(), engine.Name{Kind: frontendKind, Account: "$G", Stream: name},
			engine.Settings{Store: "main"}, []byte(document), intake.Offline{})
		if err != nil {
			t.Fatal(err)
		}
		if err := js.account("$G").recoverStream(e); err == nil {
			t.Errorf("%s is served", document)
		}
	}
	find("LATER", `{"name":"LATER","metadata":{"_nats.req.level":"6"}}`)
	find("FIELD", `{"name":"FIELD","of_tomorrow":1}`)
	find("TORN", `{"name":"TO`)
	t.Run("spec 05 #138 stream of a higher API level is offline", func(t *testing.T) {
		reasons := map[string]string{
			"LATER": "unsupported - required API level: 6, current API level: 5",
			"FIELD": `unsupported - config error: json: unknown field "of_tomorrow"`,
			"TORN":  "unsupported - config error: unexpected EOF",
		}
		var list api.StreamListResponse
		c.call("STREAM.LIST", "", &list)
		if len(list.Streams) != 1 || !slices.Equal(list.Missing, []string{"FIELD", "LATER", "TORN"}) {
			t.Errorf("%+v", list)
		}
		for name, reason := range reasons {
			if list.Offline[name] != reason {
				t.Errorf("%s is offline because of %q", name, list.Offline[name])
			}
			var info api.StreamInfoResponse
			c.call("STREAM.INFO."+name, "", &info)
			if info.Error == nil || info.Error.Code != 10194 || info.Error.Description != "stream is offline: "+reason {
				t.Errorf("%s: %+v", name, info.Error)
			}
		}
		var names api.StreamNamesResponse
		if c.call("STREAM.NAMES", "", &names); !slices.Equal(names.Streams, []string{"FIELD", "LATER", "S", "TORN"}) ||
			names.Total != 4 {
			t.Errorf("%+v", names)
		}
		var deleted api.SuccessResponse
		if c.call("STREAM.DELETE.LATER", "", &deleted); !deleted.Success {
			t.Errorf("%+v", deleted)
		}
		if c.call("STREAM.NAMES", "", &names); names.Total != 3 {
			t.Errorf("%+v", names)
		}
	})
}
