//go:build integration

package roundtrips

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// A workload prepares n items, calls begin, and works on them.
type workload struct {
	name string
	// perItem is the round trips that each further item may add.
	perItem float64
	run     func(s *site, n int)
}

const (
	// slack covers binary searches, doubling pages, and the chance division of a burst.
	slack = 12
	// overlapped is for one call per item, eight at a time.
	overlapped = 1.0 / 8
)

func TestRoundTripsDoNotGrowWithTheWork(t *testing.T) {
	const small, large = 15, 150
	for _, w := range workloads {
		t.Run(w.name, func(t *testing.T) {
			count := func(n int) (trips int) {
				vnet.Test(t, func(t *testing.T) {
					s := start(t, new(distantDriver))
					w.run(s, n)
					trips = s.driver.trips() - s.before
					if abandoned := s.driver.abandoned.Load(); abandoned > 0 {
						t.Errorf("the server has abandoned %d calls", abandoned)
					}
				})
				return trips
			}
			few, many := count(small), count(large)
			t.Logf("%d round trips for %d items, and %d for %d", few, small, many, large)
			if limit := few + slack + int(w.perItem*(large-small)); many > limit {
				t.Errorf("want at most %d", limit)
			}
		})
	}
}

// requests is a burst of requests about every fourth message, each with so many responses.
func requests(responses int, request func(i int) *nats.Msg) func(*site, int) {
	return func(s *site, n int) {
		s.fill(4*n, "")
		s.begin()
		s.receive(s.send(n, func(i int) *nats.Msg { return request(4 * i) }), responses*n)
	}
}

// changes is one request from each of n clients. Those of one connection must take effect in order.
func changes(request func(i int) *nats.Msg) func(*site, int) {
	return onStream("", func(s *site, n int) {
		var responses []*nats.Subscription
		for i := range n {
			s.nc = s.server.Connect()
			responses = append(responses, s.send(1, func(int) *nats.Msg { return request(i) }))
		}
		for _, sub := range responses {
			s.receive(sub, 1)
		}
	})
}

// onStream is work on a stream that has 4n messages.
func onStream(settings string, work func(*site, int)) func(*site, int) {
	return func(s *site, n int) {
		s.fill(4*n, settings)
		s.begin()
		work(s, n)
	}
}

func request(m *nats.Msg) func(*site, int) { return onStream("", func(s *site, _ int) { s.call(m) }) }

func onStreams(work func(*site, int)) func(*site, int) {
	return func(s *site, n int) {
		s.fillStreams(n, `, "max_age": 3600000000000`)
		s.begin()
		work(s, n)
	}
}

func getKey(i int) *nats.Msg { return api("DIRECT.GET.S."+key(i), "") }

var workloads = []workload{
	{"publishes", 0, onStream("", func(s *site, n int) { s.publish(n) })},
	{"overwrites", 0, onStream(`, "max_msgs_per_subject": 1`, func(s *site, n int) { s.publish(n) })},
	{"rollups", 0, onStream(`, "allow_rollup_hdrs": true`, func(s *site, n int) {
		s.publish(n, "Nats-Rollup", "sub")
	})},
	{"direct gets of keys", 0, requests(1, getKey)},
	{"direct gets of sequences", 0, requests(1, func(i int) *nats.Msg {
		return api("DIRECT.GET.S", `{"seq": %d}`, i+1)
	})},
	{"direct gets of batches", 0, requests(3, func(i int) *nats.Msg {
		return api("DIRECT.GET.S", `{"seq": %d, "batch": 2}`, i+1)
	})},
	{"direct gets of several keys", 0, requests(3, func(i int) *nats.Msg {
		return api("DIRECT.GET.S", `{"multi_last": [%q, %q]}`, key(i), key(i+2))
	})},
	{"four clients that get keys in order", 0, onStream("", func(s *site, n int) {
		for i := range n {
			s.burst(4, func(client int) *nats.Msg { return getKey(client*n + i) })
		}
	})},
	{"a get by time", 0, request(api("DIRECT.GET.S", `{"start_time": "2001-01-01T00:00:00Z"}`))},
	{"gets through the API", overlapped, requests(1, func(i int) *nats.Msg {
		return api("STREAM.MSG.GET.S", `{"seq": %d}`, i+1)
	})},
	{"a walk with a filter", 0, onStream("", func(s *site, n int) {
		for i := range n - 1 {
			s.call(api("STREAM.MSG.GET.S", `{"seq": %d, "next_by_subj": "S.0.*"}`, 4*i+2))
		}
	})},
	{"deletions of messages", overlapped, changes(func(i int) *nats.Msg {
		return api("STREAM.MSG.DELETE.S", `{"seq": %d}`, i+1)
	})},
	{"a purge by subject", 0, request(api("STREAM.PURGE.S", `{"filter": "S.0.*"}`))},
	{"a lower limit", 0, request(configure("UPDATE", "S", `, "max_msgs": 1`))},
	{"infos", 0, requests(1, func(int) *nats.Msg { return api("STREAM.INFO.S", "") })},
	{"a consumer", 0, onStream("", func(s *site, n int) { s.answer(s.pull(n, ""), "+ACK") })},
	{"a filtered work queue", 0, onStream(`, "retention": "workqueue"`, func(s *site, n int) {
		s.answer(s.pull(n, `, "filter_subject": "S.0.*"`), "+ACK")
	})},
	{"a watcher of keys", 0, onStream("", func(s *site, n int) {
		s.pull(n, `, "filter_subject": "S.0.*", "deliver_policy": "last_per_subject"`)
	})},
	{"redeliveries", 0, onStream("", func(s *site, n int) {
		s.answer(s.pull(n, ""), "-NAK")
		s.pull(n, "")
	})},
	{"acknowledgements after a restart", 0, onStream("", func(s *site, n int) {
		deliveries := s.pull(n, "")
		s.restart()
		s.answer(deliveries, "+ACK")
	})},
	{"dead letters", 0, onStream("", func(s *site, n int) {
		s.call(configure("CREATE", "D", ""))
		s.answer(s.pull(n, `, "filter_subject": "S.0.*", "metadata": {"trellis.dead_letter": "D.x"}`), "+TERM")
		s.await("D", `"messages":%d,`, n)
	})},
	{"new consumers", overlapped, changes(func(i int) *nats.Msg { return consumer(strconv.Itoa(i), "") })},
	{"a list, a restart and a deletion with many consumers", 0, onStream("", func(s *site, n int) {
		s.burst(n, func(i int) *nats.Msg { return consumer(strconv.Itoa(i), "") })
		s.begin()
		s.call(api("CONSUMER.LIST.S", ""))
		s.restart()
		s.call(api("STREAM.DELETE.S", ""))
	})},
	{"expiry with markers", 0, onStream(
		`, "max_age": 2000000000, "allow_msg_ttl": true, "subject_delete_marker_ttl": 1000000000`,
		func(s *site, _ int) { s.await("S", `"messages":0,`) })},
	{"a filtered source", 0, onStream("", func(s *site, n int) {
		s.call(configure("CREATE", "D", `, "sources": [{"name": "S", "filter_subject": "S.0.*"}]`))
		s.await("D", `"messages":%d,`, n)
	})},
	{"a move to another store", 0, onStream("", func(s *site, _ int) {
		s.call(configure("UPDATE", "S", `, "metadata": {"trellis.store": "near"}`))
		s.await("S", `"trellis.store":"near"`)
	})},
	{"a snapshot", 0, onStream("", snapshot)},
	{"an object", 0, object},
	{"counters after a restart", 0, counters},
	{"schedules", 0, schedules},
	{"a list of streams", overlapped, onStreams(func(s *site, _ int) { s.call(api("STREAM.LIST", "")) })},
	{"a second list of streams", 0, onStreams(func(s *site, _ int) {
		s.call(api("STREAM.LIST", ""))
		s.begin()
		s.call(api("STREAM.LIST", ""))
	})},
	{"a shutdown with many streams", 0, onStreams(func(s *site, _ int) { s.server.Stop() })},
	{"a start with many streams", 8 * overlapped, onStreams(func(s *site, _ int) { s.restart() })},
	{"MQTT: retained and queued messages", 0, mqttMessages},
	{"MQTT: a session with unreleased messages", 0, mqttUnreleased},
}

func snapshot(s *site, _ int) {
	chunks, err := s.nc.SubscribeSync("chunks")
	s.check(err)
	s.call(api("STREAM.SNAPSHOT.S", `{"deliver_subject": "chunks"}`))
	for m := s.receive(chunks, 1)[0]; len(m.Data) > 0; m = s.receive(chunks, 1)[0] {
		if m.Reply != "" {
			s.check(m.Respond(nil))
		}
	}
}

func object(s *site, n int) {
	bucket, err := s.js.CreateObjectStore(s.Context(), jetstream.ObjectStoreConfig{Bucket: "O"})
	s.check(err)
	s.begin()
	_, err = bucket.PutBytes(s.Context(), "a", make([]byte, n<<14))
	s.check(err)
	_, err = bucket.GetBytes(s.Context(), "a")
	s.check(err)
	s.check(bucket.Delete(s.Context(), "a"))
}

func counters(s *site, n int) {
	s.call(configure("CREATE", "S", `, "allow_msg_counter": true`))
	s.burst(n, func(i int) *nats.Msg { return message(key(i), "", "Nats-Incr", strconv.Itoa(i)) })
	s.restart()
	s.begin()
	s.burst(n, func(i int) *nats.Msg { return message(key(n-1-i), "", "Nats-Incr", "1") })
	for i, m := range s.burst(n, getKey) {
		if want := fmt.Sprintf(`{"val":"%d"}`, i+1); string(m.Data) != want {
			s.Fatalf("got %s, want %s", m.Data, want)
		}
	}
}

func schedules(s *site, n int) {
	s.call(configure("CREATE", "S", `, "allow_msg_schedules": true`))
	at := "@at " + time.Now().Add(3*time.Second).Format(time.RFC3339)
	s.burst(n, func(i int) *nats.Msg {
		return message(key(i), "x", "Nats-Schedule", at, "Nats-Schedule-Target", key(i)+".out")
	})
	s.begin()
	s.await("S", `"last_seq":%d,`, 2*n)
	s.restart()
	time.Sleep(5 * time.Second) // it looks for schedules in the background
}

func mqttPublish(c *mqtt.Client, n int, qos, response byte) {
	for i := range n {
		c.Send(mqtt.Packet{
			Type: mqtt.PUBLISH, ID: c.NextID(), QoS: qos, Retain: true, Topic: fmt.Sprint("t/", i), Payload: "x",
		})
	}
	for range n {
		c.Expect(response)
	}
}

func mqttMessages(s *site, n int) {
	open := func(id string) *mqtt.Client { return mqtt.Open(s, mqttAddr, 4, mqtt.Connect{ID: id, Resume: true}) }
	absent := open("absent")
	absent.Subscribe("t/#", 1)
	absent.Disconnect()
	s.begin()
	mqttPublish(open("publisher"), n, 1, mqtt.PUBACK)
	s.restart()
	absent, late := open("absent"), open("late")
	late.Subscribe("t/#", 0)
	for range n {
		absent.Acknowledge(absent.Expect(mqtt.PUBLISH))
		late.Expect(mqtt.PUBLISH)
	}
}

func mqttUnreleased(s *site, n int) {
	open := func(id string) *mqtt.Client { return mqtt.Open(s, mqttAddr, 4, mqtt.Connect{ID: id, Resume: true}) }
	first, second := open("first"), open("second")
	for range n {
		mqttPublish(first, 1, 2, mqtt.PUBREC)
		mqttPublish(second, 1, 2, mqtt.PUBREC)
	}
	s.restart()
	s.begin()
	open("first").Ping()
}
