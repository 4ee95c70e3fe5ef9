package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// guard runs the scripted on ingest for subjects with a prefix.
func guard(js *JetStream, prefix string) { guardOn(js, transform.OnIngest, prefix) }

func guardOn(js *JetStream, hook transform.Hooks, prefix string) {
	js.Broker.SetTransforms([]passage.Stage{{
		Name: "scripted", Hook: hook, Transformer: scripted{}, Reads: transform.Payload,
		Failure: transform.Rejected,
		Concerns: func(_ string, _ auth.ConnectionType, subject []byte) bool {
			return strings.HasPrefix(string(subject), prefix)
		},
	}}, func() {})
}

func (c client) hasBodies(stream string, bySequence map[int]string) {
	c.Helper()
	c.copied(stream, uint64(len(bySequence)))
	for seq, want := range bySequence {
		if got := string(c.message(stream, fmt.Sprintf(`{"seq":%d}`, seq)).Data); got != want {
			c.Errorf("message %d of %s is %q, want %q", seq, stream, got, want)
		}
	}
}

func TestRenamedCopiesPassIngestTransforms(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S","subjects":["s.>"]}`)
	for _, body := range []string{"one", "drop", "two", "no", "behind"} {
		if _, err := c.Request("s.1", []byte(body), timeout); err != nil {
			t.Fatal(err)
		}
	}
	guard(js, "")
	const renamed = `{"name":"S","subject_transforms":[{"src":"s.>","dest":"d.>"}]}`
	c.create("D", `"sources":[`+renamed+`]`)
	c.create("M", `"mirror":`+renamed)
	c.create("SAME", `"mirror":{"name":"S"}`)
	c.hasBodies("D", map[int]string{1: "one", 2: "first", 3: "second"})
	c.hasBodies("M", map[int]string{1: "one"})
	c.hasBodies("SAME", map[int]string{1: "one", 2: "drop", 3: "two", 4: "no", 5: "behind"})
	c.stream("M", "the split in its info", func(i *api.StreamInfo) bool {
		m := i.Mirror
		return m.Lag == 3 && m.Error != nil && strings.Contains(m.Error.Description, "has split the message")
	})
	c.stream("D", "the rejection in its info", func(i *api.StreamInfo) bool {
		m := i.Sources[0]
		return m.Lag == 2 && m.Error != nil && strings.Contains(m.Error.Description, "rejected by scripted")
	})
}

func TestScheduledMessagesPassIngestTransforms(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S","subjects":["s.>"],"allow_msg_schedules":true}`)
	guard(js, "s.target")
	m := &nats.Msg{Subject: "s.schedule", Data: []byte("two"), Header: nats.Header{
		wire.HeaderSchedule: {"@at " + time.Now().UTC().Format(time.RFC3339)}, wire.HeaderScheduleTarget: {"s.target"},
	}}
	if _, err := c.RequestMsg(m, timeout); err != nil {
		t.Fatal(err)
	}
	c.hasBodies("S", map[int]string{2: "first", 3: "second"})
}

// A schedule that stayed in the stream would fire again after each restart, perhaps past other transforms.
func TestScheduleEndsWhenATransformDropsItsLastMessage(t *testing.T) {
	t.Parallel()
	for _, hook := range []transform.Hooks{transform.OnPublish, transform.OnIngest} {
		js, c := startStreamOf(t, `{"name":"S","subjects":["s.>"],"allow_msg_schedules":true}`)
		guardOn(js, hook, "s.target")
		m := &nats.Msg{Subject: "s.schedule", Data: []byte("drop"), Header: nats.Header{
			wire.HeaderSchedule:       {"@at " + time.Now().UTC().Format(time.RFC3339)},
			wire.HeaderScheduleTarget: {"s.target"},
		}}
		if _, err := c.RequestMsg(m, timeout); err != nil {
			t.Fatal(err)
		}
		c.stream("S", fmt.Sprint("the end of the schedule, with a drop on ", hook), func(i *api.StreamInfo) bool {
			return i.State.LastSeq == 1 && i.State.Messages == 0
		})
	}
}

// A position that stayed at the last stored copy would offer the dropped messages again, perhaps to other transforms.
func TestDroppedCopiesStayDroppedAfterARestart(t *testing.T) {
	t.Parallel()
	s := startTestServer(t, clock.System(), memory.Driver{}, "{}", nil)
	c := s.createStream(`{"name":"S","subjects":["s.>"]}`)
	publish := func(body string) {
		if _, err := c.Request("s.1", []byte(body), timeout); err != nil {
			t.Fatal(err)
		}
	}
	publish("one")
	publish("drop")
	guard(s.js, "d.")
	const renamed = `{"name":"S","subject_transforms":[{"src":"s.>","dest":"d.>"}]}`
	c.create("D", `"sources":[`+renamed+`]`)
	c.create("M", `"mirror":`+renamed)
	c.stream("D", "passed the drop", func(i *api.StreamInfo) bool { return i.Sources[0].Seq == 2 })
	c.stream("M", "passed the drop", func(i *api.StreamInfo) bool { return i.State.LastSeq == 2 })

	guard(s.js, "other.")
	s.restart()
	publish("last")
	c.hasBodies("D", map[int]string{1: "one", 2: "last"})
	c.hasBodies("M", map[int]string{1: "one", 3: "last"})
}
