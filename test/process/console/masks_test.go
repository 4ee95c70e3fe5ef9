//go:build integration

package console

import (
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/system/mqtt"
)

const (
	// maskingData masks the topic "card", values, the chunks of objects, and dead letters.
	maskingData = `
		server_name: one
		mqtt { listen: "127.0.0.1:-1" }
		transforms: [{
			name: mask, driver: rule, on: deliver, subjects: [card, dead, "$KV.>", "$O.*.C.>"]
			config: {rules: [{payload: '{"card": "****"}'}]}
		}]`
	cardInClear = `{"card":"4111"}`
	cardMasked  = `{"card":"****"}`
)

func TestMasksHoldForKeysObjectsDeadLettersAndRetainedMessages(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+maskingData)
	b, nc, ctx := s.login("app"), s.client("app"), t.Context()
	js := jetStream(t, nc)
	kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "b", History: 5})
	must(t, err)
	_, err = kv.PutString(ctx, "k", cardInClear)
	must(t, err)
	files, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	_, err = files.PutString(ctx, "o", cardInClear)
	must(t, err)
	addStream(t, nc, "S", `"subjects": ["s"]`)
	addStream(t, nc, "DEAD", `"subjects": ["dead"]`)
	addConsumer(t, nc, "S", "c", `"metadata": {"trellis.dead_letter": "dead"}`)
	request(t, nc, "s", cardInClear)
	pull(t, nc, "S.c", "+TERM")
	c := mqtt.Open(t, mqtt.Addr(s.Server), 4, mqtt.Connect{ID: "meter", User: "app", Password: "pw"})
	c.Publish(mqtt.Packet{Topic: "card", Payload: cardInClear, QoS: 1, Retain: true})

	for _, path := range []string{
		"keys?bucket=b", "keys?bucket=b&key=k&history=true", "messages?stream=KV_b", "dead-letters?stream=S&consumer=c",
		"messages?stream=OBJ_files&subject=$O.files.C.*", "mqtt/retained", "mqtt/retained?topic=card",
		"messages?stream=$MQTT_rmsgs",
	} {
		rows := decode[page[message]](b.eventually(path, `"rows":[{`)).Rows
		equal(t, path, string(rows[0].Payload), cardMasked)
	}
	for _, stream := range []string{"KV_b", "OBJ_files", "DEAD", "$MQTT_rmsgs"} {
		equal(t, stream, string(b.get("download/message?stream=%s&seq=1", stream).ok().body), cardMasked)
	}
	b.get("mqtt/retained").ok(`"subject":"$MQTT.rmsgs.card"`, `"topic":"card"`)
	r := b.get("download/object?bucket=files&name=o")
	r.is(http.StatusConflict, "digest")
	if strings.Contains(string(r.body), "4111") {
		t.Fatalf("the download has %s", r.body)
	}
}

func TestAMaskIsNotWrittenBackWithoutAConfirmation(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+`transforms: [{
		name: mask, driver: rule, on: deliver, subjects: [dead, "$KV.b.card"]
		config: {rules: [{payload: '{"card": "****"}'}]}
	}]`)
	b, nc := s.login("app"), s.client("app")
	_, err := jetStream(t, nc).CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "b"})
	must(t, err)
	request(t, nc, "$KV.b.card", cardInClear)
	request(t, nc, "$KV.b.open", "1")
	b.get("message?stream=KV_b&seq=1").ok(`"may_be_masked":true`)
	equal(t, "flag", strings.Contains(string(b.get("message?stream=KV_b&seq=2").ok().body), "masked"), false)

	edit := object{"bucket": "b", "key": "card", "seq": 1, "payload": []byte(cardMasked)}
	b.act("put_key", edit).is(http.StatusConflict, "could store the mask")
	b.get("stream?stream=KV_b").ok(`"last_seq":2`)
	edit["despite_mask"] = true
	b.act("put_key", edit).ok("revision 3")
	b.act("put_key", object{"bucket": "b", "key": "open", "seq": 2, "payload": []byte("2")}).ok("revision 4")

	addStream(t, nc, "S", `"subjects": ["s"]`)
	addStream(t, nc, "DEAD", `"subjects": ["dead"]`)
	addConsumer(t, nc, "S", "c", `"metadata": {"trellis.dead_letter": "dead"}`)
	request(t, nc, "s", cardInClear)
	pull(t, nc, "S.c", "+TERM")
	b.eventually("dead-letters?stream=S&consumer=c", `"may_be_masked":true`)
	b.act("resend", object{"stream": "DEAD", "seq": 1, "subject": "s"}).is(http.StatusConflict, "could store the mask")
	b.get("stream?stream=S").ok(`"last_seq":1`)
}

func TestACopyOfAMaskedKeyIsNotWrittenBackWithoutAConfirmation(t *testing.T) {
	t.Parallel()
	for name, headers := range map[string]string{"kept": "", "removed": `, remove_headers: Trellis-Origin`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, accounts("")+loginOn+`transforms: [{
				name: mask, driver: rule, on: deliver, subjects: "$KV.b.card"
				config: {rules: [{payload: '{"card": "****"}'`+headers+`}]}
			}]`)
			b, nc := s.login("app"), s.client("app")
			sources := []*jetstream.StreamSource{{Name: "b"}}
			for _, config := range []jetstream.KeyValueConfig{{Bucket: "b"}, {Bucket: "copy", Sources: sources}} {
				_, err := jetStream(t, nc).CreateKeyValue(t.Context(), config)
				must(t, err)
			}
			request(t, nc, "$KV.b.card", cardInClear)
			b.eventually("message?stream=KV_copy&seq=1", `"may_be_masked":true`)
			edit := object{"bucket": "copy", "key": "card", "seq": 1, "payload": []byte(cardMasked)}
			b.act("put_key", edit).is(http.StatusConflict, "could store the mask")
			b.get("stream?stream=KV_copy").ok(`"last_seq":1`)
		})
	}
}
