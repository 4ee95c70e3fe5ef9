package stantest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/streaming/importer"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

func TestRestart(t *testing.T) {
	runChecks(t, []check{
		{name: "spec 08 #76 clients and subscriptions continue", core: true, persistent: true, run: func(f *fixture) {
			sc, r := f.stan("me"), f.raw("raw")
			plain := subscribe(f, sc, "foo", "")
			a, b, offline := r.subscribe(queue), r.subscribe(queue), r.subscribe(durable)
			r.publish("foo", 3)
			offline.ack(2)
			offline.leave(subCloseSubject)
			plain.expect(1, 2, 3)
			a.expect(0, 1, 3)
			b.expect(0, 2)
			a.ack(1, 3)
			f.restart()
			equal(f, "ping", r.ping(), "")
			must(f, sc.Publish("foo", nil))
			plain.expect(4)
			a.expect(0, 4)
			a.ack(4)
			b.leave(unsubSubject)
			a.expect(1, 2)
			resumed := r.subscribe(durable)
			resumed.expect(1, 1, 3)
			resumed.expect(0, 4)
		}},
		{name: "spec 08 #77 expired pending messages precede new ones", persistent: true, run: func(f *fixture) {
			r, began := f.raw("me"), time.Now()
			due, waits := r.subscribe(subRequest{AckWaitInSecs: 1}), r.subscribe(subRequest{})
			r.publish("foo", 1)
			f.stop()
			stopped := time.Now()
			must(f, r.nc.Flush())
			for waiting(due.inbox) > 0 {
				due.next()
			}
			time.Sleep(time.Until(stopped.Add(time.Second)))
			f.start()
			r.publish("foo", 1)
			due.expect(1, 1)
			notBefore(f, "redelivered", began, time.Second)
			waits.expect(0, 1, 2)
		}},
		{name: "spec 08 #82 the stored cluster ID and subjects win", persistent: true, run: func(f *fixture) {
			f.stop()
			f.options.ClusterID = "other"
			wantError(f, f.tryStart(), `cluster ID "other" does not match recovered value of "test-cluster"`)
			f.options.ClusterID, f.options.DiscoverPrefix = clusterID, "elsewhere"
			f.start().raw("me")
		}},
	})
}

func TestMemoryStore(t *testing.T) { onVirtualTime(t, testMemoryStore) }

func testMemoryStore(t *testing.T) {
	t.Run("spec 08 #74 a restart forgets everything", func(t *testing.T) {
		f := newFixture(t, "memory", nil).start()
		r := f.raw("me")
		r.publish("foo", 1)
		f.restart()
		equal(f, "channels", f.server.Status().Channels, 0)
		equal(f, "ping", r.ping(), replaced)
		equal(f, "publish", r.tryPublish("foo"), invalidPublish)
	})
}

func TestImport(t *testing.T) { onVirtualTime(t, testImport) }

func testImport(t *testing.T) {
	f, ctx := newFixture(t, "file", nil), t.Context()
	r := f.nats()
	r.id, r.connID = "me", "conn"
	running := &rawSub{raw: r, channel: "foo", ackInbox: "_INBOX.old", inbox: r.listen()}
	run := func(commit bool) error {
		e, release, err := f.openEngine(ctx)
		must(t, err)
		defer func() { must(t, release(context.Background())) }()
		im, err := importer.NewImporter(ctx, e, importer.ImportOptions{Store: "main", StoreType: monitoring.StoreFile})
		if err != nil {
			return err
		}
		im.AddClient(importer.ImportedClient{ID: "me", HeartbeatInbox: "hb", ConnID: []byte("conn")})
		must(t, errors.Join(im.BeginChannel(ctx, "empty"), im.EndChannel(ctx, 7), im.BeginChannel(ctx, "foo")))
		for _, seq := range []uint64{5, 6, 9} {
			must(t, im.AddMessage(ctx, importer.ImportedMessage{Sequence: seq, Timestamp: int64(seq), Reply: "r"}))
		}
		for _, s := range []importer.ImportedSubscription{
			{ClientID: "me", Inbox: running.inbox.Subject, AckInbox: running.ackInbox, LastSent: 6, Pending: []uint64{5}},
			{ClientID: "away", DurableName: "d", Closed: true, LastSent: 6, Pending: []uint64{6, 2}},
			{ClientID: "gone", QueueGroup: "d:q", Durable: true, LastSent: 5, Pending: []uint64{5}},
			{ClientID: "gone", QueueGroup: "d:q", Durable: true, LastSent: 6, Pending: []uint64{6}},
			{ClientID: "gone"},
		} {
			s.MaxInFlight, s.AckWait = 1, 3600
			im.AddSubscription(s)
		}
		must(t, im.EndChannel(ctx, 0))
		if !commit {
			return nil
		}
		return im.Commit(ctx, importer.ImportedInfo{ClusterID: clusterID})
	}
	must(t, run(false))
	wantError(t, f.tryStart(), "stan: the store holds an unfinished import; run the import again")
	must(t, run(true))
	equal(t, "second import", run(true), importer.ErrStoreInUse)

	must(t, r.nc.Flush())
	f.start()
	equal(t, "subscriptions", f.channel("foo").Count, 3)
	running.expect(1, 5)
	running.ack(5)
	m := running.next()
	equal(t, "message", m.Sequence == 9 && m.Timestamp == 9 && m.Reply == "r", true)
	sc := f.stan("away")
	subscribe(t, sc, "foo", "", stan.DurableName("d")).expect(6, 9)
	subscribe(t, sc, "foo", "q", stan.DurableName("d")).expect(5, 6, 9)
	r.publish("empty", 1)
	equal(t, "sequence", f.channel("empty").FirstSequence, 8)
}
