package jetstream

import (
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestResetConsumerOfLastValuesSkipsSupersededOnes(t *testing.T) {
	t.Parallel()
	_, c := startManualStream(t)
	c.store("s.a", "s.b", "s.b", "s.c")
	c.consumer("C", `"ack_policy":"explicit","deliver_policy":"last_per_subject","filter_subject":"s.>"`)
	c.ack(c.pull("C", "").expect("s.a"), "")
	c.store("s.c", "s.d", "s.d")
	var r api.ConsumerResetResponse
	c.call("CONSUMER.RESET.S.C", "", &r)
	if r.Error != nil || r.Sequence != 2 || r.NumPending != 3 {
		t.Fatalf("%+v %+v", r, r.ConsumerInfo)
	}
	c.store("s.d")
	in := c.pull("C", "4")
	for _, want := range []uint64{3, 5, 7, 8} {
		if got := metadata(t, in.next()).StreamSeq; got != want {
			t.Fatalf("got message %d, want %d", got, want)
		}
	}
}

// A mirror takes the position in the response for that of its first message.
func TestResetResponseHasTheRestartPositionWhileMessagesFlow(t *testing.T) {
	t.Parallel()
	_, c := startManualStream(t)
	c.store(subjects(3)...)
	in := c.listen("to.me")
	c.consumer("C", `"deliver_subject":"to.me"`)
	in.expect("s.1", "s.2", "s.3")
	for range 20 {
		var r api.ConsumerResetResponse
		c.call("CONSUMER.RESET.S.C", `{"seq":2}`, &r)
		restart := api.SequencePair{Stream: 1}
		if r.Error != nil || r.Sequence != 2 || r.Delivered != restart || r.AckFloor != restart {
			t.Fatalf("%+v %+v", r, r.ConsumerInfo)
		}
		in.expect("s.2", "s.3")
	}
}
