//go:build simulation

package simulation

import (
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// plainPublishes are messages for one stream that have no reply subject.
type plainPublishes interface {
	// missing reads the stream, checks what it has, and names the confirmed messages that it lacks.
	missing() []string
	confirmations() int
}

// judgeReceipts checks that no more confirmed messages are missing than the servers have counted as dropped.
func judgeReceipts(worlds []*world, all []plainPublishes, limit time.Duration) {
	var missing []string
	var dropped int
	err := retry(limit, func() error {
		missing = nil
		for _, r := range all {
			missing = append(missing, r.missing()...)
		}
		dropped = 0
		for _, w := range worlds {
			dropped += w.droppedMessages()
		}
		if len(missing) > dropped {
			return fmt.Errorf("%d confirmed messages are missing, and %d are counted as dropped: %s",
				len(missing), dropped, missing[:min(len(missing), 10)])
		}
		return nil
	})
	if err != nil {
		worlds[0].violate(lost, "%v", err)
	}
	var confirmed int
	for _, r := range all {
		confirmed += r.confirmations()
	}
	worlds[0].logf("%d messages confirmed, %d missing, %d counted as dropped", confirmed, len(missing), dropped)
}

// judgePlainPublishes is for a run with faults. Only an outage of the database must lose none without counting it.
func (w *world) judgePlainPublishes() {
	if !w.disturbed.Load() {
		judgeReceipts([]*world{w}, w.plain, 2*storeLimit)
		return
	}
	for _, p := range w.plain {
		w.logf("%d messages confirmed, %d missing", p.confirmations(), len(p.missing()))
	}
}

// addCopyStream adds a stream for plain publishes, which is replicated or in the database.
func (w *world) addCopyStream(d dice, name string) *stream {
	if w.hasDatabase() && d.chance(0.6) {
		return w.addFixedStream(inDatabase(listening(name)))
	}
	return w.addStream(d, jetstream.StreamConfig{Name: name, Replicas: w.safeReplicas()})
}

// startPlainPublishers starts clients that publish on PREFIX.*, from where their messages must reach the stream.
func (st *stream) startPlainPublishers(d dice, prefix string) {
	w, r := st.w, newReceipts(st)
	for i := range 2 {
		f := &flusher{receipts: r, home: w, name: fmt.Sprint(prefix, " ", i), prefix: prefix}
		f.start()
	}
	w.plain = append(w.plain, r)
	w.finally(st.name+" to take a plain publish", st.unlessForfeited(func() error {
		m := st.newMessage(d)
		r.noteSent(m, m.ID)
		if err := w.admin.Conn().Publish(prefix+"."+m.Key, m.payload()); err != nil {
			return err
		}
		return retry(requestTimeout, func() error { return st.endsWith(m) })
	}))
}

// endsWith fails unless a message is the last one of its subject.
func (st *stream) endsWith(m message) error {
	last, err := st.last(m.Key)
	if err == nil && last.ID != m.ID {
		return fmt.Errorf("it ends with %s, not %s", last.ID, m.ID)
	}
	return err
}

// last gets the last message with a key.
func (st *stream) last(key string) (message, error) {
	var response struct{ Message struct{ Data []byte } }
	subject := st.name + "." + key
	if err := st.w.request("STREAM.MSG.GET."+st.name, `{"last_by_subj": "`+subject+`"}`, &response); err != nil {
		return message{}, err
	}
	return st.verify(subject, response.Message.Data), nil
}
