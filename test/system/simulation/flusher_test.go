//go:build simulation

package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// flushTimeout is that of nats.go's Flush.
const flushTimeout = 10 * time.Second

// flusher is a client that publishes without a reply subject, and takes a flush as the confirmation. It repeats
// nothing, and gives its messages no ID by which a stream could remove duplicates.
type flusher struct {
	receipts *receipts
	home     *world // whose servers it connects to
	name     string
	prefix   string  // of its subjects: the stream's name, unless a transform brings the messages there
	requests float64 // the share of its messages that are requests

	conn       *nats.Conn // nil before the first
	connection string     // names conn in the run
	number     int        // of conn
}

// startPublishers starts two clients in the stream's own cluster, and for a shared stream two in the other.
func (r *receipts) startPublishers(worlds []*world) {
	st := r.stream
	for _, w := range worlds {
		if w != st.w && st != st.w.site.shared {
			continue
		}
		for i := range 2 {
			name := fmt.Sprintf("%s %d of %s", w.site.name, i, st.name)
			f := &flusher{receipts: r, home: w, name: name, prefix: st.name, requests: 0.05}
			f.start()
		}
	}
}

func (f *flusher) start() { f.home.repeat(f.name, 10*time.Millisecond, 3*poll, f.publishBurst) }

// publishBurst publishes some messages and flushes. A request among them must not overtake the others.
func (f *flusher) publishBurst(d dice) {
	if f.conn == nil || f.conn.IsClosed() {
		f.connect(d)
		return
	}
	st := f.receipts.stream
	var burst []message
	for range between(d, 1, 6) {
		m := st.newMessage(d)
		f.receipts.noteSent(m, f.connection)
		payload, err := json.Marshal(m)
		must(err)
		if d.chance(f.requests) {
			f.request(m, payload)
			continue
		}
		err = f.conn.Publish(f.prefix+"."+m.Key, payload)
		if err != nil {
			return
		}
		burst = append(burst, m)
	}
	err := f.conn.FlushTimeout(flushTimeout)
	if err == nil {
		f.receipts.noteConfirmed(burst)
	}
}

func (f *flusher) request(m message, payload []byte) {
	st := f.receipts.stream
	response, err := f.conn.Request(f.prefix+"."+m.Key, payload, time.Second)
	if errors.Is(err, nats.ErrNoResponders) {
		f.receipts.noteRefused(m)
	}
	if err != nil {
		return
	}
	var ack struct{ Seq uint64 }
	must(json.Unmarshal(response.Data, &ack))
	if ack.Seq > 0 {
		st.acknowledged(m, ack.Seq)
	}
}

// connect makes one attempt at a random server. The client does not reconnect by itself, because order is promised
// only within a connection, and a flush on the next one would say nothing about the messages before it.
func (f *flusher) connect(d dice) {
	s, st := pick(d, f.home.servers...), f.receipts.stream
	if f.home != st.w && s.restarting.Load() { // it may lack its leaf node connection
		return
	}
	conn, err := s.connectOnce("app")
	if err != nil {
		return
	}
	f.number++
	f.conn = conn
	f.connection = fmt.Sprintf("%s, connection %d to %s", f.name, f.number, s)
	st.w.tracef("%s begins", f.connection)
	if d.chance(0.25) {
		f.subscribe()
	}
}

// subscribe adds interest that a server must tell from the stream's. The copy of a message that waits for a leader
// must not reach the subscriber a second time.
func (f *flusher) subscribe() {
	st, connection, seen := f.receipts.stream, f.connection, make(map[part]bool)
	st.w.tracef("%s subscribes", connection)
	_, _ = f.conn.Subscribe(st.name+".*", func(delivery *nats.Msg) { // it fails if the connection has closed
		m := st.verify(delivery.Subject, delivery.Data)
		id := part{m.ID, m.Part}
		if seen[id] {
			st.w.violate(duplicated, "%s has received %v twice", connection, id)
		}
		seen[id] = true
	})
}
