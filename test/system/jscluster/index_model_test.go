//go:build integration

package jscluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// pagedMessages returns enough messages for a stop to write several index pages. At full size a running server writes
// some too.
func pagedMessages() uint64 { return testsize.Pick[uint64](36_000, 360_000) }

// longStream is a model of the stream S. It has the subject of each sequence, or "" if that has no message.
type longStream struct{ subjects []string }

func newLongStream() *longStream { return &longStream{subjects: []string{""}} }

func (m *longStream) last() uint64 { return uint64(len(m.subjects) - 1) }

// sequences returns those of a subject, or of all if that is "".
func (m *longStream) sequences(subject string) (seqs []uint64) {
	for seq, has := range m.subjects {
		if has != "" && (subject == "" || has == subject) {
			seqs = append(seqs, uint64(seq))
		}
	}
	return seqs
}

// add stores n messages, whose bodies are their sequences, on S.0 to S.9 and S.rare.
func (m *longStream) add(c *client, n uint64) {
	c.t.Helper()
	for left := n; left > 0; left-- {
		seq := m.last() + 1
		subject := fmt.Sprint("S.", seq%10)
		if seq%3001 == 0 {
			subject = "S.rare"
		}
		m.subjects = append(m.subjects, subject)
		check(c.t, c.nc.Publish(subject, strconv.AppendUint(nil, seq, 10)))
		if seq%4000 == 0 || left == 1 {
			c.awaitInfo("S", "the messages", func(info *api.StreamInfo) bool { return info.State.LastSeq == seq })
		}
	}
}

// thin removes old messages in every way that a client can. Each round, from 0 to 2, takes others.
func (m *longStream) thin(c *client, round uint64) {
	c.t.Helper()
	purge := func(request string, seqs []uint64) {
		c.t.Helper()
		c.must("STREAM.PURGE.S", request, nil)
		for _, seq := range seqs {
			m.subjects[seq] = ""
		}
	}
	single := 9009 + 1000*round
	c.must("STREAM.MSG.DELETE.S", fmt.Sprintf(`{"seq":%d}`, single), nil)
	m.subjects[single] = ""
	subject := fmt.Sprint("S.", round)
	old := m.sequences(subject)
	keep := len(old) * 2 / 3
	purge(fmt.Sprintf(`{"filter":%q,"keep":%d}`, subject, keep), old[:len(old)-keep])
	rare := m.sequences("S.rare")
	purge(fmt.Sprintf(`{"filter":"S.rare","seq":%d}`, rare[1]), rare[:1])
	all := m.sequences("")
	purge(fmt.Sprintf(`{"seq":%d}`, all[500]), all[:500])
}

// verify compares the stream with the model.
func (m *longStream) verify(c *client) {
	c.t.Helper()
	m.verifyState(c)
	for _, subject := range []string{"S.0", "S.9", "S.rare"} {
		seqs := m.sequences(subject)
		for _, i := range []int{1, len(seqs) / 4, len(seqs) / 2} {
			var got struct{ Message struct{ Seq uint64 } }
			c.must("STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d,"next_by_subj":%q}`, seqs[i-1]+1, subject), &got)
			if got.Message.Seq != seqs[i] {
				c.t.Fatalf("message %d of %s is %d, want %d", i, subject, got.Message.Seq, seqs[i])
			}
		}
		m.verifyConsumer(c, subject, seqs[len(seqs)/5:])
	}
}

func (m *longStream) verifyState(c *client) {
	c.t.Helper()
	var info api.StreamInfo
	c.must("STREAM.INFO.S", `{"deleted_details":true,"subjects_filter":"S.*"}`, &info)
	all, counts := m.sequences(""), make(map[string]uint64)
	var deleted []uint64
	for seq := all[0]; seq <= m.last(); seq++ {
		if m.subjects[seq] == "" {
			deleted = append(deleted, seq)
		} else {
			counts[m.subjects[seq]]++
		}
	}
	got := info.State
	if got.FirstSeq != all[0] || got.LastSeq != m.last() || !maps.Equal(got.Subjects, counts) {
		c.t.Fatalf("the stream has %d to %d with %v, want %d to %d with %v",
			got.FirstSeq, got.LastSeq, got.Subjects, all[0], m.last(), counts)
	}
	if !slices.Equal(got.Deleted, deleted) {
		c.t.Fatalf("%d deleted sequences differ from the %d expected", len(got.Deleted), len(deleted))
	}
}

// verifyConsumer expects a consumer that starts at the first of some sequences to count them, and to deliver the first
// thousand.
func (m *longStream) verifyConsumer(c *client, subject string, seqs []uint64) {
	c.t.Helper()
	var consumer jetstream.Consumer
	poll.Until(c.t, func() (err error) {
		consumer, err = c.CreateConsumer(c.ctx, "S", jetstream.ConsumerConfig{
			Name: "check", FilterSubject: subject, AckPolicy: jetstream.AckNonePolicy,
			DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: seqs[0],
			InactiveThreshold: time.Hour,
		})
		return err
	})
	if got := consumer.CachedInfo().NumPending; got != uint64(len(seqs)) {
		c.t.Fatalf("%d messages of %s are pending, want %d", got, subject, len(seqs))
	}
	seqs = seqs[:min(len(seqs), 1000)]
	poll.Until(c.t, func() error { // a pull may precede the consumer's subscription on another server
		// FetchNoWait would give up after a second, and lose the messages that were still being read.
		batch, err := consumer.Fetch(len(seqs), jetstream.FetchMaxWait(testcluster.Patience))
		if err != nil {
			return err
		}
		for message := range batch.Messages() {
			if want := strconv.FormatUint(seqs[0], 10); string(message.Data()) != want {
				c.t.Fatalf("got message %s of %s, want %s", message.Data(), subject, want)
			}
			seqs = seqs[1:]
		}
		return errorUnless(len(seqs) == 0, "messages are missing")
	})
	c.must("CONSUMER.DELETE.S.check", "", nil)
}
