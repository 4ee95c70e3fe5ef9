//go:build integration

package streams

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

type jsonFields = map[string]any

// apiRefusal returns the description of the error with which JetStream responds, or "".
func apiRefusal(t *testing.T, nc *nats.Conn, subject string, body jsonFields) string {
	t.Helper()
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body)
	}
	m, err := nc.Request(subject, text, natsgo.Patience)
	if err != nil {
		t.Fatalf("%s %s: %v", subject, text, err)
	}
	var response struct{ Error struct{ Description string } }
	if err := json.Unmarshal(m.Data, &response); err != nil {
		t.Fatal(err)
	}
	return response.Error.Description
}

var (
	streamChoices = map[string][]any{
		"subjects":  {[]string{"a", "b"}, []string{"a", "out"}, []string{"dead"}, []string{"a", "a"}, []string{"a..b"}},
		"retention": {"limits", "interest", "workqueue"}, "discard": {"new"}, "discard_new_per_subject": {true},
		"max_msgs_per_subject": {1}, "max_age": {1, 1e12}, "duplicate_window": {-1, 2e12}, "num_replicas": {3},
		"mirror_direct": {true}, "allow_rollup_hdrs": {true}, "deny_purge": {true}, "allow_msg_schedules": {true},
		"subject_delete_marker_ttl": {1, 1e10}, "allow_atomic": {true}, "first_seq": {5, uint64(1<<64 - 1)},
		"sources": {
			[]jsonFields{{"name": "O"}}, []jsonFields{{"name": "S"}}, []jsonFields{{"name": "O", "filter_subject": "a..b"}},
		},
		"republish":         {jsonFields{"src": "a", "dest": "b"}, jsonFields{"src": ">", "dest": "copy.>"}},
		"subject_transform": {jsonFields{"src": "a", "dest": "x"}, jsonFields{"src": "a", "dest": "$2"}},
		"consumer_limits":   {jsonFields{"max_ack_pending": 5}},
		"metadata":          {jsonFields{"trellis.store": "none"}, jsonFields{"trellis.read_by_subject": "maybe"}},
	}
	consumerChoices = map[string][]any{
		"filter_subject": {"a", "b", "*", nil}, "filter_subjects": {[]string{"a", "b"}, []string{"c", "c"}},
		"max_deliver": {1}, "backoff": {[]float64{1e9, 2e9}}, "max_ack_pending": {10}, "num_replicas": {3},
		"deliver_policy": {"new"}, "priority_groups": {[]string{"g"}},
		"metadata": {
			jsonFields{"trellis.forward": "out"}, jsonFields{"trellis.dead_letter": "dead"},
			jsonFields{"trellis.forward": "a"}, jsonFields{"trellis.order_by": "subject"},
		},
	}
)

// mutated returns a copy of a configuration with one setting changed or removed.
func mutated(random *rand.Rand, config jsonFields, choices map[string][]any) jsonFields {
	name := slices.Sorted(maps.Keys(choices))[random.IntN(len(choices))]
	values := append([]any{nil}, choices[name]...)
	next := maps.Clone(config)
	next[name] = values[random.IntN(len(values))]
	if next[name] == nil {
		delete(next, name)
	}
	return next
}

func TestUpdateReachesOnlyWhatCanBeCreated(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: data }
		accounts { U { jetstream: on, users: [{user: u, password: p}] }
			C { jetstream: on, users: [{user: c, password: p}] } }`})
	updater, creator := natsgo.Connect(t, s.URL("u:p")), natsgo.Connect(t, s.URL("c:p"))
	send := func(nc *nats.Conn, verb string, config jsonFields) string {
		if name, isConsumer := config["durable_name"].(string); isConsumer {
			return apiRefusal(t, nc, "$JS.API.CONSUMER.CREATE.S."+name, jsonFields{"stream_name": "S", "config": config})
		}
		return apiRefusal(t, nc, "$JS.API.STREAM."+verb+".S", config)
	}
	recreate := func(nc *nats.Conn, configs []jsonFields) (refusals string) {
		apiRefusal(t, nc, "$JS.API.STREAM.DELETE.S", nil)
		for _, config := range configs {
			refusals += send(nc, "CREATE", config)
		}
		return refusals
	}
	for seed := range testsize.Pick[uint64](24, 600) {
		random := rand.New(rand.NewPCG(seed, 7))
		configs := []jsonFields{
			{"name": "S", "storage": "memory", "subjects": []string{"a", "b"}},
			{"durable_name": "a", "ack_policy": "explicit", "filter_subject": "a"},
			{"durable_name": "b", "ack_policy": "explicit", "filter_subject": "b"},
		}
		configs[0]["retention"] = streamChoices["retention"][seed%3]
		configs[2]["metadata"] = consumerChoices["metadata"][seed%2]
		if refusal := recreate(updater, configs); refusal != "" {
			t.Fatal(refusal)
		}
		for range 50 {
			i, choices := 0, streamChoices
			if random.IntN(2) == 0 {
				i, choices = 1+random.IntN(2), consumerChoices
			}
			next := mutated(random, configs[i], choices)
			if send(updater, "UPDATE", next) != "" {
				continue
			}
			configs[i] = next
			if refusal := recreate(creator, configs); refusal != "" {
				t.Errorf("seed %d: %s: after the update to %v", seed, refusal, next)
				break
			}
		}
	}
}
