package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// cpuStates returns the states on which the CPU time of operations is measured.
func cpuStates() []state {
	return []state{bucketState(), streamState(), consumersState(), workQueueState(), streamsState()}
}

// calling returns an operation that sends the same API request each time.
func calling(endpoint, body, want string) operation {
	return func(s *site, _ int) error { return s.api(endpoint, body, want) }
}

// lastPage returns an operation that lists the last ten entries.
func lastPage(endpoint string) operation {
	return func(s *site, _ int) error {
		return s.api(endpoint, fmt.Sprintf(`{"offset":%d}`, s.size-10), fmt.Sprintf(`"total":%d`, s.size))
	}
}

// The keys of the bucket are r<region>.u<user>.f<field>. Every user has keysPerUser of them.
const keysPerUser = 100

func bucketKey(i int) string { return fmt.Sprintf("r%d.u%d.f%d", i/10%10, i/keysPerUser, i%10) }

// ofUser replaces the # in a pattern with one of the bucket's users, which repetitions visit in scattered order.
func (s *site) ofUser(pattern string, i int) string {
	return strings.Replace(pattern, "#", strconv.Itoa(i*7919%(s.size/keysPerUser)), 1)
}

func bucketState() state {
	onBucket := func(endpoint, body, want string) operation {
		return func(s *site, i int) error { return s.api(endpoint, s.ofUser(body, i), want) }
	}
	return state{name: "bucket", size: 1_000_000, fill: fillBucket, probes: []probe{
		once("first watcher of a prefix", watching("r3.u#.>", 10)),
		repeated("watcher of a prefix", watching("r3.u#.>", 10)),
		repeated("watcher of *.u123.*", watching("*.u#.*", keysPerUser)),
		repeated("watcher of all keys, updates only", watching(">", 0, jetstream.UpdatesOnly())),
		repeated("get a key", onBucket("DIRECT.GET.KV_B", `{"last_by_subj":"$KV.B.r3.u#.f4"}`, "")),
		repeated("last message for *.u123.*", onBucket("STREAM.MSG.GET.KV_B", `{"last_by_subj":"$KV.B.*.u#.*"}`, "")),
		repeated("next message for *.u123.*", onBucket("STREAM.MSG.GET.KV_B", `{"next_by_subj":"$KV.B.*.u#.*"}`, "")),
		repeated("stream info with a subject filter",
			onBucket("STREAM.INFO.KV_B", `{"subjects_filter":"$KV.B.r3.u#.*"}`, `"total":10`)),
		repeated("stream info with the filter *.u123.*",
			onBucket("STREAM.INFO.KV_B", `{"subjects_filter":"$KV.B.*.u#.*"}`, `"total":100`)),
		publishing("put a key", func(s *site, i int) string { return s.ofUser("$KV.B.r3.u#.f4", i) }),
		repeated("purge one key", func(s *site, i int) error {
			return s.api("STREAM.PURGE.KV_B", `{"filter":"$KV.B.`+bucketKey(i*7919%s.size)+`"}`, `"purged"`)
		}),
		restarting,
	}}
}

func fillBucket(s *site) error {
	if _, err := s.js.CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "B"}); err != nil {
		return err
	}
	return s.publish(s.size, 16, func(i int) string { return "$KV.B." + bucketKey(i) })
}

// watching returns an operation that starts a watcher, reads its initial values and stops it.
func watching(pattern string, values int, options ...jetstream.WatchOpt) operation {
	return func(s *site, i int) error {
		bucket, err := s.js.KeyValue(s.ctx, "B")
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(s.ctx, scaleTimeout)
		defer cancel()
		w, err := bucket.Watch(ctx, s.ofUser(pattern, i), options...)
		if err != nil {
			return err
		}
		for n := range values {
			if <-w.Updates() == nil {
				return fmt.Errorf("a watcher of %s got %d values, want %d", pattern, n, values)
			}
		}
		return w.Stop()
	}
}

func streamState() state {
	middle := func(s *site) string { return s.middle.Format(time.RFC3339Nano) }
	return state{name: "stream", size: 5_000_000, fill: fillStream, probes: []probe{
		repeated("consumer: create, fetch one, delete", fetchingOne("")),
		repeated("filtered consumer: create, fetch one, delete", fetchingOne(`"filter_subject":"s.7"`)),
		repeated("consumer from a time: create, fetch one, delete", func(s *site, i int) error {
			return fetchingOne(`"deliver_policy":"by_start_time","opt_start_time":"`+middle(s)+`"`)(s, i)
		}),
		repeated("consumer info", calling("CONSUMER.INFO.S.idle", "", `"num_pending"`)),
		repeated("next message on a subject at the end",
			calling("STREAM.MSG.GET.S", `{"seq":1,"next_by_subj":"s.rare"}`, "s.rare")),
		repeated("first message after a time", func(s *site, _ int) error {
			return s.api("STREAM.MSG.GET.S", `{"start_time":"`+middle(s)+`"}`, `"seq"`)
		}),
		repeated("stream info", calling("STREAM.INFO.S", "", `"messages"`)),
		repeated("stream info with all subjects", calling("STREAM.INFO.S", `{"subjects_filter":">"}`, `"total":101`)),
		once("purge a subject of one message", calling("STREAM.PURGE.S", `{"filter":"s.rare"}`, `"purged":1`)),
		restarting,
		once("purge all", calling("STREAM.PURGE.S", "", `"success":true`)),
	}}
}

// fillStream stores messages on 100 subjects, and a last one on s.rare.
func fillStream(s *site) error {
	if err := s.createStream("S", `"subjects":["s.*"]`); err != nil {
		return err
	}
	subjects := make([]string, 100)
	for i := range subjects {
		subjects[i] = fmt.Sprint("s.", i)
	}
	for range 2 {
		s.middle = time.Now()
		if err := s.publish(s.size/2, 16, func(i int) string { return subjects[i%len(subjects)] }); err != nil {
			return err
		}
	}
	return cmp.Or(s.request("s.rare", nil, `"seq"`), s.createConsumer("S", "idle", `"filter_subject":"s.7"`))
}

// fetchingOne returns an operation that creates a consumer of stream S, fetches a message and deletes the consumer.
func fetchingOne(config string) operation {
	return func(s *site, _ int) error {
		name := unusedConsumerName()
		if err := s.createConsumer("S", name, config); err != nil {
			return err
		}
		return cmp.Or(s.api("CONSUMER.MSG.NEXT.S."+name, "1", ""), s.api("CONSUMER.DELETE.S."+name, "", ""))
	}
}

// namedConsumers numbers the results of unusedConsumerName.
var namedConsumers atomic.Int64

// unusedConsumerName returns a name that no earlier consumer had. nats-server may still be writing the state of a
// deleted consumer, and then fails to create another one of that name.
func unusedConsumerName() string { return fmt.Sprint("probe", namedConsumers.Add(1)) }

// fillConsumers returns a fill of stream S with consumers, each of which has a wildcard filter of its own.
func fillConsumers(retention string) func(*site) error {
	return func(s *site) error {
		config := `"subjects":["c.>"],"max_consumers":1000000,"retention":"` + retention + `"`
		if err := s.createStream("S", config); err != nil {
			return err
		}
		return s.inParallel(s.size, func(i int) error {
			return s.createConsumer("S", fmt.Sprint("c", i), fmt.Sprintf(`"filter_subject":"c.%d.*"`, i))
		})
	}
}

func newSubject(s *site, i int) string { return fmt.Sprintf("c.%d.new%d", i%s.size, i) }

func addAndDeleteConsumer(s *site, _ int) error {
	name := unusedConsumerName()
	err := s.createConsumer("S", name, `"filter_subject":"c.probe.*"`)
	return cmp.Or(err, s.api("CONSUMER.DELETE.S."+name, "", ""))
}

func consumersState() state {
	return state{name: "consumers", size: 10_000, fill: fillConsumers("limits"), probes: []probe{
		publishing("publish on a new subject", newSubject),
		repeated("create and delete a consumer", addAndDeleteConsumer),
		repeated("consumer info", calling("CONSUMER.INFO.S.c7", "", `"num_pending"`)),
		repeated("last page of names", lastPage("CONSUMER.NAMES.S")),
		repeated("last page of the list", lastPage("CONSUMER.LIST.S")),
		repeated("stream info", calling("STREAM.INFO.S", "", `"consumer_count"`)),
		repeated("account info", calling("INFO", "", `"consumers"`)),
		restarting,
	}}
}

// workQueueState is smaller than consumersState because nats-server takes quadratic time to fill it.
func workQueueState() state {
	return state{name: "work queue consumers", size: 2_000, fill: fillConsumers("workqueue"), probes: []probe{
		publishing("publish on a new subject", newSubject),
		repeated("create and delete a consumer", addAndDeleteConsumer),
	}}
}

func streamsState() state {
	fill := func(s *site) error {
		return s.inParallel(s.size, func(i int) error {
			return s.createStream(fmt.Sprint("S", i), fmt.Sprintf(`"subjects":["s.%d.>"],"max_bytes":1024`, i))
		})
	}
	return state{name: "streams", size: 10_000, fill: fill, probes: []probe{
		repeated("create and delete a stream", func(s *site, _ int) error {
			return cmp.Or(s.createStream("P", `"subjects":["p.>"],"max_bytes":1024`), s.api("STREAM.DELETE.P", "", ""))
		}),
		repeated("update a stream", func(s *site, i int) error {
			config := fmt.Sprintf(`{"name":"S7","subjects":["s.7.>"],"max_bytes":%d}`, 2048+i)
			return s.api("STREAM.UPDATE.S7", config, "")
		}),
		repeated("name by subject", calling("STREAM.NAMES", `{"subject":"s.7.x"}`, `["S7"]`)),
		repeated("last page of names", lastPage("STREAM.NAMES")),
		repeated("last page of the list", lastPage("STREAM.LIST")),
		repeated("account info", calling("INFO", "", `"streams"`)),
		publishing("publish", func(*site, int) string { return "s.7.x" }),
		restarting,
	}}
}
