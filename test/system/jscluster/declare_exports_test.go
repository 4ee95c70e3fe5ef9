//go:build integration

package jscluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// In these fields of requests, @ stands for the object's name. The server refuses some combinations.
var (
	exportedStreamFields = []string{
		`"subjects":["@.>","$KV.@.*"]`, `"description":"<a> & \"b\"\\\n\b\f\u2028\u0001 é😀 $HOME"`,
		`"description":"null"`, `"retention":"interest"`, `"retention":"workqueue"`, `"discard":"new"`,
		`"max_consumers":50`, `"max_msgs":9007199254740993`, `"max_bytes":1048576`, `"max_msg_size":1024`,
		`"max_age":31536000000000000`, `"max_age":1500000001`, `"duplicate_window":100000000`, `"storage":"memory"`,
		`"discard":"new","max_msgs_per_subject":5,"discard_new_per_subject":true`, `"no_ack":true`, `"first_seq":7`,
		`"compression":"s2"`, `"persist_mode":"async"`, `"placement":{"cluster":""}`, `"placement":{"tags":["at:n1"]}`,
		`"mirror":{"name":"S0"}`, `"mirror":{"name":"far","opt_start_time":"2026-01-01T01:00:00.5+01:00"}`,
		`"mirror":{"name":"far","external":{"api":"$JS.hub.API"}},"mirror_direct":true`, `"mirror_direct":true`,
		`"sources":[{"name":"far","opt_start_seq":3,"filter_subject":"a.>"},{"name":"wide"}]`,
		`"sources":[{"name":"far","opt_start_time":"2026-01-01T00:00:00-05:00"}]`,
		`"sources":[{"name":"far","subject_transforms":[{"src":"a.*","dest":"b.{{wildcard(1)}}"},{"src":"c"}]}]`,
		`"subject_transform":{"dest":"t.>"}`, `"republish":{"dest":"again.>","headers_only":true}`,
		`"allow_direct":true`, `"deny_delete":true`, `"deny_purge":true`, `"allow_rollup_hdrs":true`,
		`"consumer_limits":{"inactive_threshold":7200000000000,"max_ack_pending":500}`, `"allow_msg_ttl":true`,
		`"subject_delete_marker_ttl":1000000000`, `"allow_msg_counter":true`, `"allow_atomic":true`,
		`"allow_batched":true`, `"allow_msg_schedules":true`, `"metadata":{"R&D\\é":"<x>","empty":"","n":"null"}`,
		`"metadata":{"trellis.read_by_subject":"true"}`,
	}
	exportedConsumerFields = []string{
		`"description":"a > b"`, `"deliver_policy":"new"`, `"deliver_policy":"last"`,
		`"deliver_policy":"by_start_sequence","opt_start_seq":5`,
		`"deliver_policy":"by_start_time","opt_start_time":"2026-01-01T01:00:00.123456789+01:00"`,
		`"deliver_policy":"last_per_subject","filter_subject":"a.>"`, `"filter_subject":"null"`,
		`"filter_subjects":["a.*","b.>"]`, `"ack_policy":"none"`, `"ack_policy":"all"`, `"ack_wait":250000000`,
		`"max_deliver":5`, `"backoff":[1000000,1234567891]`, `"backoff":[0,1000000000]`, `"replay_policy":"original"`,
		`"sample_freq":"50%"`, `"max_ack_pending":-1`, `"max_ack_pending":10`, `"headers_only":true`,
		`"max_waiting":3,"max_batch":10,"max_expires":5000000000,"max_bytes":1024`,
		`"deliver_subject":"to.@","deliver_group":"g","rate_limit_bps":8000`,
		`"deliver_subject":"to.@","flow_control":true,"idle_heartbeat":5000000000`,
		`"deliver_subject":"to.@","ack_policy":"flow_control"`, `"inactive_threshold":3600000000000`,
		`"num_replicas":1`, `"mem_storage":true`, `"metadata":{"team":"a&b"}`, `"pause_until":"2100-01-01T00:00:00Z"`,
		`"priority_groups":["g"],"priority_policy":"pinned_client"`,
		`"priority_groups":["g"],"priority_policy":"overflow"`,
	}
)

// exportedStreams has the names of each stream's consumers.
type exportedStreams map[string][]string

// createAtRandom creates streams and consumers through the API.
func createAtRandom(app *client, r *rand.Rand) exportedStreams {
	config := func(name, always string, samples []string) string {
		fields := []string{`"name":"@"` + always}
		for range r.IntN(5) {
			fields = append(fields, samples[r.IntN(len(samples))])
		}
		var unique map[string]json.RawMessage
		check(app.t, json.Unmarshal([]byte(strings.ReplaceAll("{"+strings.Join(fields, ",")+"}", "@", name)), &unique))
		text, err := json.Marshal(unique)
		check(app.t, err)
		return string(text)
	}
	streams := make(exportedStreams)
	for i := range 40 {
		stream := fmt.Sprint("S", i)
		if app.call("STREAM.CREATE."+stream, config(stream, "", exportedStreamFields), nil) != nil {
			continue
		}
		streams[stream] = nil
		for _, name := range []string{"a", "b"} {
			consumer := config(name, `,"durable_name":"@","ack_policy":"explicit"`, exportedConsumerFields)
			request := fmt.Sprintf(`{"stream_name":%q,"config":%s}`, stream, consumer)
			if app.call("CONSUMER.CREATE."+stream+"."+name, request, nil) == nil {
				streams[stream] = append(streams[stream], name)
			}
		}
	}
	return streams
}

// export returns declarations that consist of the API's responses, and the configurations in these by request.
func (streams exportedStreams) export(app *client, r *rand.Rand) (string, map[string]map[string]any) {
	configs := make(map[string]map[string]any)
	fieldsOf := func(operation string) string {
		response := []byte(app.request("$JS.API."+operation, ""))
		var info struct{ Config json.RawMessage }
		check(app.t, json.Unmarshal(response, &info))
		configs[operation] = comparableConfig(app.t, info.Config)
		var text bytes.Buffer
		json.HTMLEscape(&text, [][]byte{info.Config, info.Config, response}[r.IntN(3)])
		if r.IntN(2) == 0 {
			compact := slices.Clone(text.Bytes())
			text.Reset()
			check(app.t, json.Indent(&text, compact, "", "  "))
		}
		return strings.TrimSpace(text.String()[1 : text.Len()-1])
	}
	body := "streams: [\n"
	for _, stream := range slices.Sorted(maps.Keys(streams)) {
		body += "{ account: APP, " + fieldsOf("STREAM.INFO."+stream) + ", consumers: [\n"
		for _, name := range streams[stream] {
			body += "{" + fieldsOf("CONSUMER.INFO."+stream+"."+name) + "}\n"
		}
		body += "] }\n"
	}
	return body + "]", configs
}

// comparableConfig decodes a configuration without the metadata that a declaration adds, and with its times in UTC.
func comparableConfig(t *testing.T, text []byte) (config map[string]any) {
	inUTC := strings.NewReplacer("T01:00:00.5+01:00", "T00:00:00.5Z", "T00:00:00-05:00", "T05:00:00Z")
	decoder := json.NewDecoder(strings.NewReader(inUTC.Replace(string(text))))
	decoder.UseNumber()
	check(t, decoder.Decode(&config))
	metadata, _ := config["metadata"].(map[string]any)
	for _, key := range metakey.All() {
		if key.Internal {
			delete(metadata, key.Name)
		}
	}
	return config
}

func TestExportedDefinitionsMatchWhenDeclared(t *testing.T) {
	for seed := range uint64(testsize.Pick(3, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { declareExports(t, rand.New(rand.NewPCG(seed, 96))) })
		})
	}
}

func declareExports(t *testing.T, r *rand.Rand) {
	s := startDeclaring(t, 1, "").Servers[0]
	app, d := connect(t, s, "app"), doctorOf(t, s)
	streams := createAtRandom(app, r)
	body, original := streams.export(app, r)
	if consumers := len(original) - len(streams); len(streams) < 20 || consumers < 20 {
		t.Fatalf("the server has accepted only %d streams and %d consumers", len(streams), consumers)
	}
	// declareAndExport declares the latest export, which from the second time on has the module's own metadata.
	declareAndExport := func(objects string) {
		t.Helper()
		redeclare(body, s)
		d.awaitDeclared()
		var configs map[string]map[string]any
		body, configs = streams.export(app, r)
		for operation, want := range original {
			if got := configs[operation]; !reflect.DeepEqual(got, want) {
				t.Fatalf("with %s objects, %s has\n%v, want\n%v", objects, operation, got, want)
			}
		}
	}
	declareAndExport("existing")
	for stream := range streams {
		app.must("STREAM.DELETE."+stream, "", nil)
	}
	declareAndExport("deleted")
}
