//go:build integration

package streams

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// The expected values are the responses of nats-server 2.15.2.

// filtered creates or updates the durable consumer c of stream S.
func (c *client) filtered(filter string) document {
	c.Helper()
	config := `{"durable_name":"c","ack_policy":"explicit","filter_subject":"` + filter + `"}`
	return c.done("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":`+config+"}")
}

// awaitText repeats a request until the response contains a text.
func (c *client) awaitText(subject, text string) {
	c.Helper()
	for deadline := time.Now().Add(natsgo.Patience); ; time.Sleep(time.Millisecond) {
		got := c.done(subject, "").text
		if strings.Contains(got, text) {
			return
		}
		if time.Now().After(deadline) {
			c.Fatalf("%s lacks %s", got, text)
		}
	}
}

func TestRestartReleasesWhatOnlyAMemoryConsumerHeld(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	c.create("S", `"subjects":["a","b"],"retention":"interest"`)
	c.filtered("a")
	c.done("CONSUMER.CREATE.S.m", `{"stream_name":"S","config":{"durable_name":"m","mem_storage":true}}`)
	c.stored("a", "x")
	c.stored("b", "x")
	s.Stop()
	_, c = startIn(t, s.Path(""))
	c.awaitText("STREAM.LIST", `"messages":1,`) // unlike STREAM.INFO, this does not make the stream write
}

func TestAckRemovesAWorkQueueMessageThatTheFilterNoLongerMatches(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"subjects":["a","b"],"retention":"workqueue"`)
	c.stored("a", "job")
	c.filtered("a")
	job := c.exchange("$JS.API.CONSUMER.MSG.NEXT.S.c", "1")
	c.filtered("b").has("num_ack_pending", "1")
	c.ask(job.Reply, "+ACK")
	c.done("STREAM.INFO.S", "").has("state/messages", "0")
}

func TestWiderFilterFindsMessagesBehindTheLastPulledOne(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"subjects":["a","b"]`)
	for _, subject := range []string{"b", "a", "b", "b"} {
		c.stored(subject, "x")
	}
	c.filtered("a")
	c.exchange("$JS.API.CONSUMER.MSG.NEXT.S.c", "1")
	c.filtered("*").has("num_pending", "2")
}

func TestNakAndProgressOfAnUndeliveredMessageAreAnswered(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", "")
	c.stored("S", "x")
	c.filtered("S")
	m := c.exchange("$JS.API.CONSUMER.MSG.NEXT.S.c", "1")
	c.done("CONSUMER.RESET.S.c", "")
	for _, body := range []string{"-NAK", "+WPI"} {
		if got := c.ask(m.Reply, body); got != "" {
			t.Errorf("%s: %q", body, got)
		}
	}
}

func TestPauseIsAnnouncedOnChangesAndUpdatesOnly(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", "")
	c.filtered("S")
	c.done("CONSUMER.PAUSE.S.c", `{"pause_until":"2200-01-01T00:00:00Z"}`)
	advisories := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.CONSUMER.PAUSE.S.c")
	c.done("CONSUMER.PAUSE.S.c", `{"pause_until":"2200-01-01T00:00:00Z"}`) // changes nothing
	c.filtered("*")
	const past = `{"pause_until":"2001-01-01T00:00:00Z"}`
	c.done("CONSUMER.PAUSE.S.c", past)
	for _, paused := range []string{"true", "false"} {
		m, err := advisories.NextMsg(natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		document{t, string(m.Data)}.has("paused", paused)
	}
	c.done("CONSUMER.PAUSE.S.c", past) // changes nothing
	c.done("CONSUMER.PAUSE.S.c", `{"pause_until":"2200-01-01T00:00:00Z"}`)
	m, err := advisories.NextMsg(natsgo.Patience)
	if err != nil || (document{t, string(m.Data)}).get("paused") != "true" {
		t.Errorf("got %v, %v", m, err)
	}
}

func TestMirrorOfAnEmptiedStreamTakesItsSequence(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	c.create("S", "")
	c.stored("S", "x")
	c.stored("S", "x")
	c.done("STREAM.PURGE.S", "")
	c.create("M", `"mirror":{"name":"S"}`)
	c.awaitText("STREAM.INFO.M", `"last_seq":2,`)
	c.done("STREAM.DELETE.S", "")
	s.Kill()
	_, c = startIn(t, s.Path(""))
	c.done("STREAM.INFO.M", "").has("state/first_seq", "3", "state/last_seq", "2", "state/messages", "0")
}

func TestSourceNamesItselfInItsConsumer(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"retention":"workqueue"`)
	created := natsgo.Subscribe(t, c.Conn, "$JS.EVENT.ADVISORY.CONSUMER.CREATED.S.*")
	c.create("D", `"sources":[{"name":"S"}]`)
	m, err := created.NextMsg(natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	c.done("CONSUMER.INFO.S."+document{t, string(m.Data)}.get("consumer"), "").has(
		"config/metadata/_nats.src.stream", "D", "config/metadata/_nats.src.acc", "$G")
}

func TestAtomicBatchNamesTheSequenceThatALaterMessageMissed(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"allow_atomic":true`)
	c.stored("S", "x")
	c.exchange("S", "x", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1")
	c.publish("S", "x", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 2", "Nats-Batch-Commit: 1",
		"Nats-Expected-Last-Sequence: 7").isError(10071, "wrong last sequence: 2")
}

func TestRequestsWithSeveralFaultsNameTheSameOne(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.refused("STREAM.CREATE.N", `{"name":"N","allow_msg_counter":true,"allow_msg_schedules":true,
		"discard_new_per_subject":true}`, 10052, "counter stream cannot use message schedules")
	c.refused("STREAM.SNAPSHOT.S", `{"unknown":1}`, 10059, "stream not found")
	c.refused("CONSUMER.UNPIN.S.c", "", 10025, "invalid JSON: unexpected end of JSON input")
}

func TestRollupWithoutInterestStillRemovesMessages(t *testing.T) {
	t.Parallel()
	s, c := start(t, streams)
	c.create("S", `"subjects":["a","b"],"retention":"interest","allow_rollup_hdrs":true`)
	c.filtered("a")
	c.stored("a", "x")
	c.stored("b", "x", "Nats-Rollup: all")
	c.done("STREAM.INFO.S", "").has("state/messages", "0", "state/first_seq", "3", "state/last_seq", "2")
	s.Stop()
	_, c = startIn(t, s.Path(""))
	c.done("STREAM.INFO.S", "").has("state/messages", "0", "state/first_seq", "3", "state/last_seq", "2")
}

func TestDeliverLastStartsAtTheLastSequenceEvenIfItWasDeleted(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"subjects":["a"]`)
	c.stored("a", "x")
	c.stored("a", "x")
	c.done("STREAM.MSG.DELETE.S", `{"seq":2}`)
	const create = `{"stream_name":"S","config":{"deliver_policy":"last"`
	c.done("CONSUMER.CREATE.S.all", create+`}}`).has("num_pending", "0")
	c.done("CONSUMER.CREATE.S.filtered", create+`,"filter_subject":"a"}}`).has("num_pending", "1")
}

// Here Trellis differs from nats-server on purpose: see unsafeRefilter in the differential test.
func TestWorkQueueMessageAckedByItsNewConsumerIsNotPendingInTheOldOne(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"subjects":["a","b"],"retention":"workqueue"`)
	c.stored("a", "job")
	c.filtered("a")
	c.exchange("$JS.API.CONSUMER.MSG.NEXT.S.c", "1")
	c.filtered("b").has("num_ack_pending", "1")
	const other = `{"durable_name":"other","ack_policy":"explicit","filter_subject":"a"}`
	c.done("CONSUMER.CREATE.S.other", `{"stream_name":"S","config":`+other+"}")
	c.ask(c.exchange("$JS.API.CONSUMER.MSG.NEXT.S.other", "1").Reply, "+ACK")
	c.done("STREAM.INFO.S", "").has("state/messages", "0")
	c.done("CONSUMER.INFO.S.c", "").has("num_ack_pending", "0")
}
