//go:build simulation

package simulation

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

var _ = register(&features, feature{name: "backlog", share: 0.7, needs: []string{"only outages"}, start: startBacklog})

const (
	// liveLimit is how long live traffic may wait while a backlog is stored.
	liveLimit = time.Second
	// While the database is down, each message has ballast. A few hundred then take the database seconds to store.
	ballastBytes = 60 << 10
	maxBallast   = 60 << 20 // in a run
)

// backlog publishes so much during an outage that it takes seconds to store. Meanwhile its subscriber must go on
// getting messages, and another client's JetStream publishes must get some answer.
type backlog struct {
	*receipts
	conn    *nats.Conn
	ballast int      // bytes so far
	arrived sync.Map // the IDs that the subscriber has got
}

func startBacklog(w *world, d dice) {
	if w.uses("small queues") { // a publisher waits for room in a full queue
		return
	}
	st := w.addFixedStream(inDatabase(listening("BACKLOG")))
	b := &backlog{receipts: newReceipts(st), conn: w.connect(d).Conn()}
	w.plain = append(w.plain, b.receipts)
	_, err := w.connect(d).Conn().Subscribe(st.name+".*", func(m *nats.Msg) {
		b.arrived.Store(st.verify(m.Subject, m.Data).ID, true)
	})
	must(err)
	time.Sleep(poll) // the other servers learn of the subscription
	w.repeat("backlog", 15*time.Millisecond, 20*time.Millisecond, b.publish)
	requester := w.connect(d).Conn()
	w.repeat("requests during a backlog", poll, 5*poll, func(d dice) { b.request(d, requester) })
}

func (b *backlog) publish(d dice) {
	st, w := b.stream, b.stream.w
	m := st.newMessage(d)
	sent := &nats.Msg{Subject: st.name + "." + m.Key, Data: m.payload()}
	if w.database.isDown() && b.ballast < maxBallast {
		sent.Header = nats.Header{"Ballast": {strings.Repeat("x", ballastBytes)}}
		b.ballast += ballastBytes
	}
	b.noteSent(m, "the publisher")
	if err := errors.Join(b.conn.PublishMsg(sent), b.conn.FlushTimeout(liveLimit)); err != nil {
		w.violate(stalled, "the publisher of %s stands still: %v", m.ID, err)
	}
	b.noteConfirmed([]message{m})
	time.AfterFunc(liveLimit, func() {
		if _, arrived := b.arrived.Load(m.ID); !arrived {
			w.violate(stalled, "a subscriber has not got %s after %v", m.ID, liveLimit)
		}
	})
}

func (b *backlog) request(d dice, conn *nats.Conn) {
	st := b.stream
	m := st.newMessage(d)
	b.noteSent(m, m.ID)
	sent := time.Now()
	_, err := conn.Request(st.name+"."+m.Key, m.payload(), liveLimit)
	// The first write that fails may have been applied, so it gets no response. It begins after the write before it.
	inDoubt := st.w.database.hasStoppedSince(sent.Add(-liveLimit / 2))
	if errors.Is(err, nats.ErrTimeout) && !inDoubt {
		st.w.violate(stalled, "the JetStream publish of %s has no answer after %v", m.ID, liveLimit)
	}
}
