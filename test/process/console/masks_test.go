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
