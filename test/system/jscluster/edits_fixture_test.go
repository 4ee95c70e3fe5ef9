//go:build integration

package jscluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// editor is the client of a test that edits, backs up and restores streams under numbered traffic.
type editor struct {
	*client
	replicas int
	// prepare precedes each edit of a stream. In a mixed cluster it has the current program lead the stream.
	prepare func(stream string)
	// disturb restarts the service of some streams, by a restart of their server or a step-down.
	disturb func(streams ...string)
}

// withEditor runs a test on a single server and on three replicas.
func withEditor(t *testing.T, test func(*editor)) {
	t.Run("one server", func(t *testing.T) {
		vnet.Test(t, func(t *testing.T) {
			s := testcluster.Start(t, testcluster.Options{}).Reserve()
			s.Settings = testcluster.Settings{
				Standalone: true, Config: fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), accounts),
			}
			s.Start()
			defer s.Stop()
			e := &editor{client: connect(t, s, "app"), replicas: 1, prepare: func(string) {}}
			e.disturb = func(...string) {
				s.Stop()
				s.Start()
				e.client = connect(t, s, "app")
			}
			test(e)
		})
	})
	t.Run("three replicas", func(t *testing.T) {
		vnet.Test(t, func(t *testing.T) {
			c := startCluster(t, 3)
			e := &editor{client: connect(t, c.Servers[0], "app"), replicas: 3, prepare: func(string) {}}
			e.disturb = func(streams ...string) {
				for _, name := range streams {
					e.stepDown(name)
				}
			}
			test(e)
		})
	})
}

func (e *editor) add(name, more string) {
	e.t.Helper()
	e.must("STREAM.CREATE."+name, streamConfig(name, e.replicas, more), nil)
	e.prepare(name)
}

func (e *editor) edit(name, more string) {
	e.t.Helper()
	e.prepare(name)
	e.must("STREAM.UPDATE."+name, streamConfig(name, e.replicas, more), nil)
}

// setConsumer creates or updates the consumer C.
func (e *editor) setConsumer(stream, config string) {
	e.t.Helper()
	e.prepare(stream)
	body := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"C","ack_policy":"explicit",%s}}`, stream, config)
	e.must("CONSUMER.CREATE."+stream+".C", body, nil)
}

// send stores the numbers from first to last on a subject.
func (e *editor) send(subject string, first, last int) {
	e.t.Helper()
	for n := first; n <= last; n++ {
		_, err := e.tryPublish(subject, strconv.Itoa(n))
		check(e.t, err)
	}
}

// take fetches some messages of the consumer C.
func (e *editor) take(stream string, n int) (all []jetstream.Msg) {
	e.t.Helper()
	poll.Until(e.t, func() error {
		consumer, err := e.Consumer(e.ctx, stream, "C")
		if err != nil {
			return err
		}
		batch, err := consumer.Fetch(n-len(all), jetstream.FetchMaxWait(time.Second))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			all = append(all, m)
		}
		if len(all) < n {
			return fmt.Errorf("%d of %d messages have come", len(all), n)
		}
		return nil
	})
	return all
}

// answer sends each message a confirmed acknowledgement of some kind.
func (e *editor) answer(kind string, messages []jetstream.Msg) {
	e.t.Helper()
	for _, m := range messages {
		_, err := e.nc.Request(m.Reply(), []byte(kind), testcluster.Patience)
		check(e.t, err)
	}
}

// stored returns the messages of a stream.
func (e *editor) stored(stream string) (all []*api.StoredMsg) {
	e.t.Helper()
	state := e.info(stream).State
	for seq := state.FirstSeq; state.Messages > 0 && seq <= state.LastSeq; seq++ {
		var r api.MsgGetResponse
		e.must("STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq), &r)
		all = append(all, r.Message)
		seq = r.Message.Seq
	}
	return all
}

// expectNumbers waits until a stream has each number from first to last, and no other message.
func (e *editor) expectNumbers(stream string, first, last int) {
	e.t.Helper()
	var got, want []int
	for n := first; n <= last; n++ {
		want = append(want, n)
	}
	e.awaitInfo(stream, fmt.Sprint(len(want), " messages"), func(info *api.StreamInfo) bool {
		return info.State.Messages >= uint64(len(want))
	})
	for _, m := range e.stored(stream) {
		n, err := strconv.Atoi(string(bytes.TrimSpace(m.Data)))
		check(e.t, err)
		got = append(got, n)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		e.t.Fatalf("%s has %v, want %d to %d", stream, got, first, last)
	}
}

func (e *editor) awaitConsumers(stream string, n int) {
	e.t.Helper()
	e.awaitInfo(stream, fmt.Sprint(n, " consumers"), func(i *api.StreamInfo) bool { return i.State.Consumers == n })
}

// awaitPending waits until the consumer C has n unacknowledged messages.
func (e *editor) awaitPending(stream string, n int) {
	e.t.Helper()
	poll.Until(e.t, func() error {
		var info api.ConsumerInfo
		e.must("CONSUMER.INFO."+stream+".C", "", &info)
		if info.NumAckPending != n {
			return fmt.Errorf("%d messages are pending", info.NumAckPending)
		}
		return nil
	})
}

// streamBackup is the result of STREAM.SNAPSHOT.
type streamBackup struct {
	config  *api.StreamConfig
	archive []byte
}

// backUp reads a snapshot in small chunks, and calls meanwhile, unless that is nil, before it acknowledges each.
func (e *editor) backUp(stream string, meanwhile func()) streamBackup {
	e.t.Helper()
	e.prepare(stream)
	chunks := e.subscribe(nats.NewInbox())
	var r api.SnapshotResponse
	request := fmt.Sprintf(`{"deliver_subject":%q,"chunk_size":262144,"window_size":262144}`, chunks.Subject)
	e.must("STREAM.SNAPSHOT."+stream, request, &r)
	b := streamBackup{config: r.Config}
	for {
		m := e.next(chunks)
		if len(m.Data) == 0 {
			if status := m.Header.Get("Status"); status != "" && status != "204" {
				e.t.Fatalf("the backup has ended with %v", m.Header)
			}
			return b
		}
		b.archive = append(b.archive, m.Data...)
		if m.Reply == "" {
			continue
		}
		if meanwhile != nil {
			meanwhile()
		}
		check(e.t, m.Respond(nil))
	}
}

// replace deletes a stream, and restores it. meanwhile, unless it is nil, runs between the two.
func (e *editor) replace(b streamBackup, meanwhile func()) {
	e.t.Helper()
	e.must("STREAM.DELETE."+b.config.Name, "", nil)
	if meanwhile != nil {
		meanwhile()
	}
	body, err := json.Marshal(api.RestoreRequest{Config: *b.config})
	check(e.t, err)
	var r api.RestoreResponse
	e.must("STREAM.RESTORE."+b.config.Name, string(body), &r)
	for _, chunk := range append(slices.Collect(slices.Chunk(b.archive, 1<<18)), nil) {
		m, err := e.nc.Request(r.DeliverSubject, chunk, testcluster.Patience)
		check(e.t, err)
		if bytes.Contains(m.Data, []byte(`"error":`)) {
			e.t.Fatalf("the restore has failed: %s", m.Data)
		}
	}
	e.prepare(b.config.Name)
}
