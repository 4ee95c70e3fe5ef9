package schemas

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jsm.go"
	"github.com/nats-io/jsm.go/api"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// Beginnings of the types that JetStream sends.
const (
	answerType   = "io.nats.jetstream.api.v1."
	advisoryType = "io.nats.jetstream.advisory.v1."
)

// pubAck is the one type that does not say so.
const pubAck = answerType + "pub_ack_response"

// The types that have to be seen, without those beginnings.
const (
	wantedAnswers = `account_info consumer_create consumer_delete consumer_info consumer_leader_stepdown consumer_list consumer_names consumer_pause consumer_reset
		consumer_unpin stream_cancel_move stream_create stream_delete stream_info stream_leader_stepdown stream_list stream_msg_delete stream_msg_get stream_names
		stream_purge stream_remove_peer stream_restore stream_snapshot stream_update`
	wantedAdvisories = `api_audit consumer_action consumer_group_pinned consumer_group_unpinned consumer_pause max_deliver nak restore_complete restore_create
		snapshot_complete snapshot_create stream_action stream_batch_abandoned terminated`
	wantedMetrics = `consumer_ack`
)

// wanted returns the types that are still missing.
func wanted() map[string]bool {
	missing := make(map[string]bool)
	for name := range strings.FieldsSeq(wantedAnswers) {
		missing[answerType+name+"_response"] = true
	}
	for name := range strings.FieldsSeq(wantedAdvisories) {
		missing[advisoryType+name] = true
	}
	for name := range strings.FieldsSeq(wantedMetrics) {
		missing["io.nats.jetstream.metric.v1."+name] = true
	}
	return missing
}

// unaudited are requests of which the success is told to nobody else.
var unaudited = map[string]string{"$JS.API.CONSUMER.RESET.S.PULL": "", "$JS.API.STREAM.MSG.GET.S": `{"seq":10}`}

// manager is what the tools of NATS work with.
type manager struct {
	testing.TB
	*jsm.Manager
	conn *nats.Conn
}

func (m *manager) check(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// What the API answers and tells of is as the schemas say, and what manages streams, consumers and backups for the tools finds what it needs.
func TestJetStream(t *testing.T) {
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: data }"})
	conn := natsgo.Connect(t, s.URL(""), nats.UseOldRequestStyle()) // as jsm.go wants it
	events := make(chan *nats.Msg, 10_000)
	if _, err := conn.ChanSubscribe("$JS.EVENT.>", events); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, conn)
	jetstream, err := jsm.New(conn, jsm.WithTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	m := &manager{t, jetstream, conn}
	stream := m.streams()
	m.consumers(stream)
	m.backups(stream)
	m.refusals(stream)
	missing := wanted()
	for subject, body := range unaudited {
		answer, err := conn.Request(subject, []byte(body), natsgo.Patience)
		m.check(err)
		delete(missing, judge(t, answer.Data))
	}
	for len(missing) > 0 {
		event := natsgo.Await(t, fmt.Sprint("one of ", slices.Sorted(maps.Keys(missing))), events)
		delete(missing, judge(t, event.Data))
		var audit struct{ Response string }
		if err := json.Unmarshal(event.Data, &audit); err == nil && audit.Response != "" {
			delete(missing, judge(t, []byte(audit.Response)))
		}
	}
}

// judge holds a message against the schema of the type that it says it has, and returns that.
func judge(t *testing.T, message []byte) string {
	t.Helper()
	head := struct{ Type string }{pubAck}
	if err := json.Unmarshal(message, &head); err != nil {
		t.Fatalf("%s: %v", message, err)
	}
	if err := validate(t, head.Type, message); err != nil {
		t.Errorf("%v\n%s", err, message)
	}
	return head.Type
}

// streams does with streams what there is to do, and returns one with messages.
func (m *manager) streams() *jsm.Stream {
	m.Helper()
	_, err := m.JetStreamAccountInfo()
	m.check(err)
	stream, err := m.NewStream("S", jsm.Subjects("s.>"), jsm.FileStorage(), jsm.AllowAtomicBatchPublish())
	m.check(err)
	for i := range 20 {
		_, err := m.conn.Request("s."+fmt.Sprint(i%3), []byte("body"), natsgo.Patience)
		m.check(err)
	}
	m.check(stream.UpdateConfiguration(stream.Configuration(), jsm.StreamDescription("changed"), jsm.MaxAge(time.Hour)))
	m.check(stream.DeleteMessageRequest(api.JSApiMsgDeleteRequest{Seq: 7}))
	stored, err := stream.ReadMessage(8)
	if m.check(err); string(stored.Data) != "body" {
		m.Errorf("message 8 is %+v", stored)
	}
	m.check(stream.Purge(&api.JSApiStreamPurgeRequest{Keep: 15}))
	state, err := stream.State(api.JSApiStreamInfoRequest{DeletedDetails: true, SubjectsFilter: ">"})
	if m.check(err); state.Msgs != 15 || len(state.Subjects) != 3 {
		m.Errorf("the stream holds %+v", state)
	}
	if subjects, err := m.StreamContainedSubjects("S"); err != nil || len(subjects) != 3 {
		m.Errorf("subjects %v, %v", subjects, err)
	}
	if names, err := m.StreamNames(nil); err != nil || !slices.Equal(names, []string{"S"}) {
		m.Errorf("names %v, %v", names, err)
	}
	for _, settings := range [][]jsm.StreamOption{
		{jsm.Mirror(&api.StreamSource{Name: "S"})},
		{jsm.Sources(&api.StreamSource{Name: "S", FilterSubject: "s.1"}), jsm.MemoryStorage(), jsm.Subjects("q")},
	} {
		copying, err := m.NewStream("COPY", settings...)
		m.check(err)
		_, _, _, err = m.Streams(nil)
		m.check(err)
		m.check(copying.Delete())
	}
	abandoned := &nats.Msg{Subject: "s.1", Header: nats.Header{"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}}}
	for range 2 { // the second one is out of order
		_, err := m.conn.RequestMsg(abandoned, natsgo.Patience)
		m.check(err)
	}
	return stream
}

// consumers does with consumers of a stream what there is to do.
func (m *manager) consumers(stream *jsm.Stream) {
	m.Helper()
	pull, err := stream.NewConsumer(jsm.DurableName("PULL"), jsm.AcknowledgeExplicit(), jsm.SamplePercent(100), jsm.MaxDeliveryAttempts(1), jsm.AckWait(time.Second))
	m.check(err)
	for _, ack := range []string{"+ACK", "-NAK", "+TERM why"} {
		next, err := pull.NextMsg()
		m.check(err)
		_, err = m.conn.Request(next.Reply, []byte(ack), natsgo.Patience)
		m.check(err)
	}
	_, err = pull.Pause(time.Now().Add(time.Hour))
	m.check(err)
	m.check(pull.Resume())
	_, err = pull.ResetConsumerState(0)
	m.check(err)
	_, err = stream.NewConsumer(jsm.DurableName("PUSH"), jsm.DeliverySubject("to.me"), jsm.IdleHeartbeat(time.Second), jsm.PushFlowControl())
	m.check(err)
	pinned, err := stream.NewConsumer(jsm.DurableName("PINNED"), jsm.AcknowledgeExplicit(), jsm.PinnedClientPriorityGroups(time.Minute, "a"))
	m.check(err)
	inbox := natsgo.Subscribe(m, m.conn, nats.NewInbox())
	m.check(pinned.NextMsgRequest(inbox.Subject, &api.JSApiConsumerGetNextRequest{Batch: 1, Expires: time.Minute, Group: "a"}))
	_, err = inbox.NextMsg(natsgo.Patience)
	m.check(err)
	m.check(pinned.Unpin("a"))
	if names, err := stream.ConsumerNames(); err != nil || !slices.Equal(names, []string{"PINNED", "PULL", "PUSH"}) {
		m.Errorf("names %v, %v", names, err)
	}
	all, _, _, err := m.Consumers("S")
	if m.check(err); len(all) != 3 {
		m.Errorf("%d consumers", len(all))
	}
	for _, c := range all {
		_, err := c.LatestState()
		m.check(err)
	}
	m.check(pinned.Delete())
}

// backups copies a stream and brings it back.
func (m *manager) backups(stream *jsm.Stream) {
	m.Helper()
	before, err := stream.State()
	m.check(err)
	dir := m.TempDir()
	_, err = stream.SnapshotToDirectory(m.Context(), dir, jsm.SnapshotConsumers())
	m.check(err)
	m.check(stream.Delete())
	_, after, err := m.RestoreSnapshotFromDirectory(m.Context(), "S", dir)
	if m.check(err); after.Msgs != before.Msgs || after.FirstSeq != before.FirstSeq || after.LastSeq != before.LastSeq || after.Consumers != before.Consumers {
		m.Errorf("%+v came back as %+v", before, after)
	}
}

// refusals asks for what a single server cannot do.
func (m *manager) refusals(stream *jsm.Stream) {
	m.Helper()
	c, err := stream.LoadConsumer("PULL")
	m.check(err)
	_, moved := stream.CancelMove()
	for what, err := range map[string]error{
		"step down": stream.LeaderStepDown(), "step down of a consumer": c.LeaderStepDown(), "a peer": stream.RemoveRAFTPeer("x"), "a move": moved,
	} {
		if !api.IsNatsErr(err, 10010) {
			m.Errorf("%s: %v", what, err)
		}
	}
	if _, err := stream.ReadMessage(999); !api.IsNatsErr(err, 10037) {
		m.Errorf("a message that is not there: %v", err)
	}
}
