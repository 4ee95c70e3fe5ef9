package jetstream

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestConsumerSnapshotRestoresItsState(t *testing.T) {
	t.Parallel()
	js, c := startManualStream(t)
	c.store(subjects(9)...)
	c.consumer("C", `"ack_policy":"explicit","max_deliver":2,"ack_wait":500000000,"pause_until":"2020-01-01T00:00:00Z"`)
	in := c.pull("C", "5")
	c.ack(in.expect("s.1"), "")
	given := in.expect("s.2") // it reaches max_deliver below
	c.ack(in.expect("s.3"), "-NAK 1h")
	c.ack(in.expect("s.4"), "")
	in.expect("s.5")
	c.expireAckWaits(js, 2)
	c.pull("C", "2").expect("s.2", "s.5")
	c.ack(given, "-NAK")
	before := c.info("C")

	s, err := js.account("$G").stream("S")
	if err != nil {
		t.Fatal(err)
	}
	saved, err := s.consumers.Snapshot(9)
	if err != nil || len(saved) != 1 || saved[0].Name != "C" {
		t.Fatalf("snapshot %v, %v", saved, err)
	}
	c.call("CONSUMER.DELETE.S.C", "", new(api.SuccessResponse))
	if err := s.consumers.Restore(t.Context(), saved[0]); err != nil {
		t.Fatal(err)
	}
	s.consumers.Start()
	after := c.info("C")
	for _, i := range []*api.ConsumerInfo{before, after} {
		i.Created, i.Time = time.Time{}, time.Time{}
		i.Delivered.LastActive, i.AckFloor.LastActive = time.Time{}, time.Time{}
	}
	if !before.Config.Same(after.Config) || !before.Config.PauseUntil.Equal(after.Config.PauseUntil) {
		t.Errorf("%+v became %+v", before.Config, after.Config)
	}
	before.Config, after.Config = nil, nil
	if before.Delivered != after.Delivered || before.AckFloor != after.AckFloor ||
		before.NumAckPending != after.NumAckPending ||
		before.NumRedelivered != after.NumRedelivered || before.NumPending != after.NumPending {
		t.Errorf("%+v became %+v", before, after)
	}
}

// restoreConsumer replaces the consumer C of stream S, which ends at lastSeq, with its snapshot.
func (c client) restoreConsumer(js *JetStream, lastSeq uint64) {
	c.Helper()
	s, err := js.account("$G").stream("S")
	if err != nil {
		c.Fatal(err)
	}
	saved, err := s.consumers.Snapshot(lastSeq)
	if err != nil {
		c.Fatal(err)
	}
	c.call("CONSUMER.DELETE.S.C", "", new(api.SuccessResponse))
	if err := s.consumers.Restore(c.Context(), saved[0]); err != nil {
		c.Fatal(err)
	}
	s.consumers.Start()
}

func TestRestoredConsumerDoesNotRevisitWhatItsOldFilterPassed(t *testing.T) {
	t.Parallel()
	js, c := startManualStream(t)
	c.store("s.a", "s.b")
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit","filter_subject":"s.a"`)
	c.ack(c.pull("C", "2").expect("s.a"), "")
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	c.restoreConsumer(js, 2)
	c.store("s.c")
	c.pull("C", "1").expect("s.c")
}

func TestRestoredConsumerRedeliversInTheOrderOfTheNaks(t *testing.T) {
	t.Parallel()
	js, c := startManualStream(t)
	c.store(subjects(4)...)
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	in := c.pull("C", "3")
	first, second, third := in.expect("s.1"), in.expect("s.2"), in.expect("s.3")
	c.ack(third, "-NAK")
	c.ack(first, "-NAK")
	c.ack(second, "-NAK")
	c.restoreConsumer(js, 4)
	c.pull("C", "4").expect("s.3", "s.1", "s.2", "s.4")
}

func TestRestoreGivesNoInactiveThresholdToAConsumerThatHadNone(t *testing.T) {
	t.Parallel()
	js, c := startManualStream(t)
	before := c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	const limited = `{"name":"S","subjects":["s.>"],"consumer_limits":{"inactive_threshold":5000000000}}`
	var updated struct{ Error *api.Error }
	if c.call("STREAM.UPDATE.S", limited, &updated); updated.Error != nil {
		t.Fatal(updated.Error)
	}
	c.restoreConsumer(js, 0)
	if after := c.info("C"); !before.Config.Same(after.Config) {
		t.Errorf("%+v became %+v", before.Config, after.Config)
	}
}

func TestRestoredConsumerKeepsItsStart(t *testing.T) {
	t.Parallel()
	for start, want := range map[string][]string{
		`"deliver_policy":"last_per_subject","filter_subject":"s.*"`: {"s.b", "s.a", "s.c", "s.d"},
		`"deliver_policy":"by_start_sequence","opt_start_seq":6`:     {"s.d"},
	} {
		js, c := startManualStream(t)
		c.store("s.b", "s.a", "s.a", "s.a")
		c.consumer("C", `"durable_name":"C","ack_policy":"explicit",`+start)
		c.restoreConsumer(js, 4)
		c.store("s.c", "s.d")
		c.pull("C", "9").expect(want...)
	}
}
