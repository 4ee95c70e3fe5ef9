//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// request publishes with headers, given as name and value in turn, and returns the response.
func (c *client) request(subject, body string, headers ...string) string {
	c.t.Helper()
	m := nats.NewMsg(subject)
	m.Data = []byte(body)
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	var response *nats.Msg
	poll.Until(c.t, func() (err error) {
		if response, err = c.nc.RequestMsg(m, testcluster.Patience); !errors.Is(err, nats.ErrNoResponders) {
			check(c.t, err)
		}
		return err
	})
	return string(response.Data)
}

// Each feature is used before and after a change of leader.
func TestFeaturesSurviveAChangeOfLeader(t *testing.T) {
	vnet.Test(t, testFeaturesSurviveAChangeOfLeader)
}

func testFeaturesSurviveAChangeOfLeader(t *testing.T) {
	c := startCluster(t, 3)

	c.run("key-value bucket and its watcher", func(t *testing.T, app *client) {
		kv, err := app.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: 3})
		check(t, err)
		revision, err := kv.Create(app.ctx, "k", []byte("1"))
		check(t, err)
		watcher, err := kv.Watch(app.ctx, "k")
		check(t, err)
		app.stepDown("KV_B")
		if _, err := kv.Create(app.ctx, "k", []byte("again")); !errors.Is(err, jetstream.ErrKeyExists) {
			t.Errorf("creating the key again: %v", err)
		}
		_, err = kv.Update(app.ctx, "k", []byte("2"), revision)
		check(t, err)
		for timeout, seen := time.After(testcluster.Patience), false; !seen; {
			select {
			case entry := <-watcher.Updates():
				seen = entry != nil && string(entry.Value()) == "2"
			case <-timeout:
				t.Fatal("the watcher has not seen the update")
			}
		}
	})

	c.run("object store", func(t *testing.T, app *client) {
		store, err := app.CreateObjectStore(app.ctx, jetstream.ObjectStoreConfig{Bucket: "O", Replicas: 3})
		check(t, err)
		content := bytes.Repeat([]byte("0123456789"), 50_000)
		_, err = store.PutBytes(app.ctx, "file", content)
		check(t, err)
		app.stepDown("OBJ_O")
		if got, err := store.GetBytes(app.ctx, "file"); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
	})

	c.run("an upload during a step-down fails or is whole", func(t *testing.T, app *client) {
		store, err := app.CreateObjectStore(app.ctx, jetstream.ObjectStoreConfig{Bucket: "U", Replicas: 3})
		check(t, err)
		app.settled("OBJ_U")
		r, w := io.Pipe()
		done := make(chan error, 1)
		go func() {
			// A chunk that was on its way to the old leader gets no response, and only the timeout ends the upload.
			ctx, cancel := context.WithTimeout(app.ctx, 2*time.Second)
			defer cancel()
			_, err := store.Put(ctx, jetstream.ObjectMeta{Name: "file"}, r)
			r.Close()
			done <- err
		}()
		stop := make(chan struct{})
		go func() {
			defer w.Close()
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				case <-time.After(5 * time.Millisecond):
					fmt.Fprintln(w, n)
				}
			}
		}()
		app.stepDown("OBJ_U")
		if close(stop); <-done == nil {
			app.settled("OBJ_U")
			_, err = store.GetBytes(app.ctx, "file")
			check(t, err)
		}
	})

	c.run("every replica of a mirror answers for its upstream", func(t *testing.T, app *client) {
		app.create("ORIGIN", 1, `,"allow_direct":true`+on("n1"))
		app.publish("ORIGIN", 1, 1)
		app.must("STREAM.CREATE.COPY", `{"name":"COPY","num_replicas":3,"mirror":{"name":"ORIGIN"}}`, nil)
		sys := connect(t, c.Servers[0], "sys")
		for range 2 {
			for _, s := range c.except("n1") {
				poll.Until(t, func() error {
					var local monitor.Subsz
					sys.monitor(s, "SUBSZ", `{"subscriptions":true,"test":"$JS.API.DIRECT.GET.ORIGIN.ORIGIN.x"}`, &local)
					if !strings.Contains(fmt.Sprint(local), "GET.ORIGIN.>") {
						return fmt.Errorf("%s does not answer: %+v", s.Name, local)
					}
					return nil
				})
			}
			app.stepDown("COPY")
		}
		app.must("STREAM.DELETE.ORIGIN", "", nil)
		for _, s := range c.Servers {
			if got := connect(t, s, "app").request("$JS.API.DIRECT.GET.ORIGIN.ORIGIN.x", ""); got != "1" {
				t.Errorf("%s answers %q", s.Name, got)
			}
		}
	})

	c.run("work queue in memory", func(t *testing.T, app *client) {
		app.create("WORK", 3, `,"retention":"workqueue","storage":"memory"`)
		app.publish("WORK", 1, 4)
		consumer, err := app.CreateConsumer(app.ctx, "WORK", jetstream.ConsumerConfig{Durable: "C"})
		check(t, err)
		for n := 1; n <= 4; n++ {
			var m jetstream.Msg
			poll.Until(t, func() (err error) { m, err = consumer.Next(); return err })
			if string(m.Data()) != strconv.Itoa(n) {
				t.Fatalf("got %q, want %d", m.Data(), n)
			}
			if check(t, m.DoubleAck(app.ctx)); n == 2 {
				app.stepDown("WORK")
			}
		}
		app.awaitMessages("WORK", 0)
	})

	c.run("a waiting pull request is told", func(t *testing.T, app *client) {
		app.create("WAIT", 3, "")
		app.must("CONSUMER.CREATE.WAIT.C", `{"stream_name":"WAIT","config":{"durable_name":"C"}}`, nil)
		inbox := app.subscribe(nats.NewInbox())
		check(t, app.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.WAIT.C", inbox.Subject, nil))
		app.awaitWaiting("WAIT.C")
		app.must("CONSUMER.LEADER.STEPDOWN.WAIT.C", "", nil)
		if m := app.next(inbox); m.Header.Get("Description") != "Leadership Change" {
			t.Errorf("got %+v", m.Header)
		}
	})

	c.run("mirror and source", func(t *testing.T, app *client) {
		app.create("UP", 3, "")
		app.must("STREAM.CREATE.MIRROR", `{"name":"MIRROR","num_replicas":3,"mirror":{"name":"UP"}}`, nil)
		app.must("STREAM.CREATE.SOURCED", `{"name":"SOURCED","num_replicas":3,"sources":[{"name":"UP"}]}`, nil)
		for i, stream := range []string{"MIRROR", "SOURCED", "UP"} {
			app.publish("UP", uint64(3*i+1), uint64(3*i+3))
			app.stepDown(stream)
		}
		app.publish("UP", 10, 12)
		for _, stream := range []string{"MIRROR", "SOURCED"} {
			app.awaitMessages(stream, 12)
			app.expectMessages(stream, 12)
		}
		if got := app.info("UP").Alternates; len(got) != 2 || got[1].Name != "MIRROR" || got[1].Cluster != "C1" {
			t.Errorf("alternates: %+v", got)
		}
	})

	c.run("schedule", func(t *testing.T, app *client) {
		app.create("LATER", 3, `,"allow_msg_schedules":true`)
		app.request("LATER.plan", "tick", "Nats-Schedule", "@every 1s", "Nats-Schedule-Target", "LATER.fired")
		app.stepDown("LATER")
		before := app.info("LATER").State.LastSeq
		app.awaitInfo("LATER", "a firing", func(info *api.StreamInfo) bool { return info.State.LastSeq > before })
		app.must("STREAM.DELETE.LATER", "", nil)
	})

	c.run("schedules that deliver to each other", func(t *testing.T, app *client) {
		app.create("PAIR", 3, `,"allow_msg_schedules":true`)
		app.request("PAIR.a", "", "Nats-Schedule", "@every 1s", "Nats-Schedule-Target", "PAIR.b")
		app.request("PAIR.b", "", "Nats-Schedule", "@every 1s", "Nats-Schedule-Target", "PAIR.a")
		for range 2 {
			before := app.info("PAIR").State.LastSeq
			for _, subject := range []string{"PAIR.a", "PAIR.b"} {
				poll.Until(t, func() error {
					var r api.MsgGetResponse
					app.must("STREAM.MSG.GET.PAIR", `{"last_by_subj":"`+subject+`"}`, &r)
					if r.Message.Seq <= before {
						return fmt.Errorf("nothing new on %s", subject)
					}
					return nil
				})
			}
			app.stepDown("PAIR")
		}
		app.must("STREAM.DELETE.PAIR", "", nil)
	})

	c.run("reset of a consumer of last values", func(t *testing.T, app *client) {
		app.create("LAST", 3, "")
		app.storeWords("LAST.a", "a1")
		for name, config := range map[string]string{
			"durable": `"durable_name":"durable","ack_policy":"explicit"`,
			"ordered": `"name":"ordered","mem_storage":true,"num_replicas":1,"inactive_threshold":3600000000000`,
		} {
			app.must("CONSUMER.CREATE.LAST."+name, `{"stream_name":"LAST","config":{`+config+
				`,"deliver_policy":"last_per_subject","filter_subject":"LAST.>"}}`, nil)
		}
		app.storeWords("LAST.b", "b1 b2")
		app.storeWords("LAST.a", "a2")
		app.must("CONSUMER.RESET.LAST.durable", "", nil)
		app.must("CONSUMER.RESET.LAST.ordered", "", nil)
		app.storeWords("LAST.b", "b3")
		app.stepDown("LAST")
		for _, name := range []string{"durable", "ordered"} {
			for _, want := range []string{"b2", "a2", "b3"} {
				if got := app.request("$JS.API.CONSUMER.MSG.NEXT.LAST."+name, ""); got != want {
					t.Errorf("%s: got %s, want %s", name, got, want)
				}
			}
		}
	})

	c.run("counter and atomic batch", func(t *testing.T, app *client) {
		app.create("SUM", 3, `,"allow_msg_counter":true,"allow_atomic":true`)
		app.request("SUM.a", "", "Nats-Incr", "+2")
		app.stepDown("SUM")
		app.request("SUM.a", "", "Nats-Incr", "+3", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1")
		app.request("SUM.a", "", "Nats-Incr", "+4", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "2",
			"Nats-Batch-Commit", "1")
		app.stepDown("SUM")
		const want = `{"stream":"SUM","seq":4,"val":"10"}`
		if got := app.request("SUM.a", "", "Nats-Incr", "+1"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})

	c.run("fast batch", func(t *testing.T, app *client) {
		app.create("FAST", 3, `,"allow_batched":true`)
		for _, id := range []string{"a", "b"} {
			app.stepDown("FAST")
			inbox := nats.NewInbox()
			responses := app.subscribe(inbox + ".>")
			for i := range 3 { // the operations start, append and commit
				reply := fmt.Sprintf("%s.%s.10.fail.%d.%d.$FI", inbox, id, i+1, i)
				check(t, app.nc.PublishRequest("FAST.x", reply, nil))
			}
			for done := false; !done; {
				done = bytes.Contains(app.next(responses).Data, []byte(`"count":3`))
			}
		}
		app.awaitMessages("FAST", 6)
	})

	c.run("a dead letter that had no stream", func(t *testing.T, app *client) {
		app.create("FAIL", 3, "")
		app.publish("FAIL", 1, 1)
		consumer, err := app.CreateConsumer(app.ctx, "FAIL", jetstream.ConsumerConfig{
			Durable: "C", Metadata: map[string]string{"trellis.dead_letter": "DEAD.x"},
		})
		check(t, err)
		m, err := consumer.Next()
		check(t, err)
		app.request(m.Reply(), "+TERM")
		app.create("DEAD", 3, "")
		app.stepDown("FAIL")
		app.awaitMessages("DEAD", 1)
	})

	c.run("ingest transform", func(t *testing.T, app *client) {
		calls := new(countingTransform)
		for _, s := range c.Servers {
			s.Node().Broker().SetTransforms([]passage.Stage{{
				Name: "count", Hook: transform.OnIngest, Transformer: calls, Reads: transform.Payload,
				Failure: transform.Rejected,
				Concerns: func(_ string, _ auth.ConnectionType, subject []byte) bool {
					return string(subject) == "SEEN.x"
				},
			}}, func() {})
		}
		app.create("SEEN", 3, "")
		app.request("SEEN.x", "1")
		app.stepDown("SEEN")
		app.request("SEEN.x", "2")
		if app.expectMessages("SEEN", 2); calls.Load() != 2 {
			t.Errorf("the transform saw %d messages, want 2", calls.Load())
		}
	})

	c.run("expiry", func(t *testing.T, app *client) {
		app.create("BRIEF", 3, `,"allow_msg_ttl":true`)
		app.request("BRIEF.a", "", "Nats-TTL", "1")
		app.stepDown("BRIEF")
		app.awaitInfo("BRIEF", "expiry", func(info *api.StreamInfo) bool { return info.State.FirstSeq == 2 })
	})

	c.run("filter and order per key, also through a backup", func(t *testing.T, app *client) {
		app.create("KEYED", 3, "")
		for _, key := range []string{"a", "a", "skip", "b", "a"} {
			app.request("KEYED."+key, "")
		}
		app.must("CONSUMER.CREATE.KEYED.C", `{"stream_name":"KEYED","config":{"durable_name":"C",
			"ack_policy":"explicit","ack_wait":3600000000000,
			"metadata":{"trellis.filter":"tokens[1] != 'skip'","trellis.order_by":"subject"}}}`, nil)
		next := func(want uint64) *nats.MsgMetadata {
			got := app.pull("KEYED", "C")
			if got.Sequence.Stream != want || got.NumDelivered != 1 {
				t.Fatalf("got %+v, want the first delivery of message %d", got, want)
			}
			return got
		}
		acknowledge := func(m *nats.MsgMetadata) {
			app.request(fmt.Sprintf("$JS.ACK.KEYED.C.1.%d.%d.%d.0", m.Sequence.Stream, m.Sequence.Consumer,
				m.Timestamp.UnixNano()), "+ACK")
		}
		first := next(1)
		next(4)
		app.stepDown("KEYED")
		var info api.ConsumerInfo
		app.must("CONSUMER.INFO.KEYED.C", "", &info)
		if m := info.Config.Metadata; m["_trellis.oldest_blocked_key"] != "KEYED.a" || m["_trellis.passed_over"] != "1" {
			t.Errorf("the new leader reports %v", m)
		}
		app.request("KEYED.c", "")
		next(6)
		acknowledge(first)
		second := next(2)
		saved, archive := app.backUp("KEYED")
		app.must("STREAM.DELETE.KEYED", "", nil)
		app.restore(saved, archive)
		app.stepDown("KEYED")
		app.request("KEYED.d", "")
		next(7)
		acknowledge(second)
		next(5)
	})

	c.run("backup and restore", func(t *testing.T, app *client) {
		app.create("SAVED", 3, "")
		app.publish("SAVED", 1, 20)
		app.must("CONSUMER.CREATE.SAVED.C", `{"stream_name":"SAVED","config":{"durable_name":"C"}}`, nil)
		saved, archive := app.backUp("SAVED")
		restore := func() {
			app.must("STREAM.DELETE.SAVED", "", nil)
			app.restore(saved, archive)
		}
		restore()
		app.stepDown("SAVED")
		app.must("CONSUMER.INFO.SAVED.C", "", nil)
		app.expectMessages("SAVED", 20)

		saved.Config.Replicas, saved.Config.Placement = 1, &api.Placement{Tags: []string{"at:n3"}}
		restore()
		if leader := app.settled("SAVED").Cluster.Leader; leader != "n3" {
			t.Errorf("restored on %s", leader)
		}
	})
}

// backUp returns the request that restores a stream, and its archive.
func (c *client) backUp(stream string) (saved *api.RestoreRequest, archive []byte) {
	c.t.Helper()
	chunks, saved := c.subscribe(nats.NewInbox()), new(api.RestoreRequest)
	c.must("STREAM.SNAPSHOT."+stream, `{"deliver_subject":"`+chunks.Subject+`"}`, saved)
	for m := c.next(chunks); len(m.Data) > 0; m = c.next(chunks) {
		archive = append(archive, m.Data...)
		if m.Reply != "" {
			check(c.t, m.Respond(nil))
		}
	}
	return saved, archive
}

// restore restores a stream, and expects a second attempt to be refused.
func (c *client) restore(saved *api.RestoreRequest, archive []byte) {
	c.t.Helper()
	body, err := json.Marshal(saved)
	check(c.t, err)
	var accepted api.RestoreResponse
	c.must("STREAM.RESTORE."+saved.Config.Name, string(body), &accepted)
	for chunk := range slices.Chunk(archive, 512<<10) {
		c.request(accepted.DeliverSubject, string(chunk))
	}
	var result api.StreamResponse
	check(c.t, json.Unmarshal([]byte(c.request(accepted.DeliverSubject, "")), &result))
	if result.Error != nil {
		c.t.Fatal(result.Error)
	}
	c.refused("STREAM.RESTORE."+saved.Config.Name, string(body), 10130, "")
}

type countingTransform struct{ atomic.Int64 }

func (c *countingTransform) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for range b.Messages {
		c.Add(1)
		a.Keep()
	}
	return nil
}

func (*countingTransform) Close(context.Context) error { return nil }

// awaitWaiting waits until a consumer, given as "stream.name", has a pull request.
func (c *client) awaitWaiting(consumer string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		var info api.ConsumerInfo
		if c.must("CONSUMER.INFO."+consumer, "", &info); info.NumWaiting == 0 {
			return fmt.Errorf("no request waits at %s", consumer)
		}
		return nil
	})
}
