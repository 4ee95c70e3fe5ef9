package stantest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
	"github.com/nats-io/stan.go"
	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	discoverSubject = "_STAN.discover." + clusterID
	pingSubject     = discoverSubject + ".pings"
	pubPrefix       = "_STAN.pub." + clusterID + "."
	subSubject      = "_STAN.sub." + clusterID
	unsubSubject    = "_STAN.unsub." + clusterID
	subCloseSubject = "_STAN.subclose." + clusterID
	closeSubject    = "_STAN.close." + clusterID

	invalidPublish = "stan: invalid publish request"
	unknownClient  = "stan: unknown clientID"
	replaced       = "client has been replaced or is no longer registered"
)

type message interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

// verbatim is a request that is sent as it is.
type verbatim string

const garbage verbatim = "\xff\xff\xff"

func (v verbatim) Marshal() ([]byte, error) { return []byte(v), nil }
func (verbatim) Unmarshal([]byte) error     { return nil }

// raw is a client that speaks the protocol itself.
type raw struct {
	testing.TB
	nc         *nats.Conn
	id, connID string
	heartbeats *nats.Subscription
}

func (f *fixture) nats() *raw {
	nc, err := vnet.Connect(f.broker.URL(), nats.Timeout(patience))
	must(f, err)
	f.Cleanup(nc.Close)
	return &raw{TB: f.TB, nc: nc}
}

// raw connects a client that answers heartbeats.
func (f *fixture) raw(id string) *raw {
	f.Helper()
	r := f.nats()
	var err error
	r.heartbeats, err = r.nc.Subscribe(nats.NewInbox(), func(m *nats.Msg) { _ = m.Respond(nil) })
	must(f, err)
	equal(f, "connect", r.connect(id, r.heartbeats.Subject), "")
	return r
}

func (r *raw) listen() *nats.Subscription {
	sub, err := r.nc.SubscribeSync(nats.NewInbox())
	must(r, err)
	return sub
}

func (r *raw) send(subject, reply string, m message) {
	r.Helper()
	data, err := m.Marshal()
	must(r, err)
	must(r, r.nc.PublishMsg(&nats.Msg{Subject: subject, Reply: reply, Data: data}))
}

func (r *raw) request(subject string, request, response message) []byte {
	r.Helper()
	data, err := request.Marshal()
	must(r, err)
	m, err := r.nc.Request(subject, data, patience)
	must(r, err)
	must(r, response.Unmarshal(m.Data))
	return m.Data
}

// errorOf returns the error in the response to a request.
func (r *raw) errorOf(subject string, request message) string {
	r.Helper()
	var (
		connect pb.ConnectResponse
		closing pb.CloseResponse // a PingResponse has the same form
		sub     pb.SubscriptionResponse
		ack     pb.PubAck
	)
	switch subject {
	case discoverSubject:
		r.request(subject, request, &connect)
	case closeSubject, pingSubject:
		r.request(subject, request, &closing)
	case subSubject, unsubSubject, subCloseSubject:
		r.request(subject, request, &sub)
	default:
		r.request(subject, request, &ack)
	}
	return connect.Error + closing.Error + sub.Error + ack.Error
}

func (r *raw) connect(id, inbox string) string {
	r.Helper()
	r.id, r.connID = id, nuid.Next()
	return r.errorOf(discoverSubject,
		&pb.ConnectRequest{ClientID: id, HeartbeatInbox: inbox, Protocol: 1, ConnID: []byte(r.connID)})
}

func (r *raw) ping() string  { return r.errorOf(pingSubject, &pb.Ping{ConnID: []byte(r.connID)}) }
func (r *raw) close() string { return r.errorOf(closeSubject, &pb.CloseRequest{ClientID: r.id}) }

func (r *raw) pubMsg(channel, data string) *pb.PubMsg {
	return &pb.PubMsg{ClientID: r.id, ConnID: []byte(r.connID), Guid: nuid.Next(), Subject: channel, Data: []byte(data)}
}

func (r *raw) tryPublish(channel string) string {
	return r.errorOf(pubPrefix+"x", r.pubMsg(channel, "data"))
}

// publish stores n messages. The deliveries that they cause on this connection have arrived when it returns.
func (r *raw) publish(channel string, n int) {
	r.Helper()
	for range n {
		equal(r, "publish", r.tryPublish(channel), "")
	}
}

// sync returns when the server has handled the earlier requests and acknowledgements of this connection.
func (r *raw) sync() {
	equal(r, "sync", r.errorOf(closeSubject, &pb.CloseRequest{ClientID: "nobody"}), unknownClient)
}

// rawSub is a subscription of a raw client.
type rawSub struct {
	*raw
	channel  string
	ackInbox string
	inbox    *nats.Subscription
}

type subRequest = pb.SubscriptionRequest

// trySubscribe fills in what q lacks; the channel is foo.
func (r *raw) trySubscribe(q subRequest) (*rawSub, string) {
	r.Helper()
	s := &rawSub{raw: r, inbox: r.listen()}
	q.ClientID, q.Inbox = r.id, s.inbox.Subject
	if q.Subject == "" {
		q.Subject = "foo"
	}
	if q.MaxInFlight == 0 {
		q.MaxInFlight = 100
	}
	if q.AckWaitInSecs == 0 {
		q.AckWaitInSecs = 3600
	}
	var response pb.SubscriptionResponse
	r.request(subSubject, &q, &response)
	s.channel, s.ackInbox = q.Subject, response.AckInbox
	return s, response.Error
}

func (r *raw) subscribe(q subRequest) *rawSub {
	r.Helper()
	s, text := r.trySubscribe(q)
	equal(r, "subscribe", text, "")
	return s
}

func (r *raw) refusal(q subRequest) string {
	r.Helper()
	_, text := r.trySubscribe(q)
	return text
}

func (s *rawSub) next() *pb.MsgProto {
	s.Helper()
	m, err := s.inbox.NextMsg(patience)
	must(s, err)
	delivery := new(pb.MsgProto)
	must(s, delivery.Unmarshal(m.Data))
	return delivery
}

// expect reads messages with these sequences and this redelivery count.
func (s *rawSub) expect(redeliveries uint32, seqs ...uint64) {
	s.Helper()
	for _, seq := range seqs {
		m := s.next()
		equal(s, "sequence/count/redelivered", fmt.Sprint(m.Sequence, m.RedeliveryCount, m.Redelivered),
			fmt.Sprint(seq, redeliveries, redeliveries > 0))
	}
}

func (s *rawSub) expectNone() {
	s.Helper()
	equal(s, "waiting messages", waiting(s.inbox), 0)
}

func waiting(sub *nats.Subscription) int {
	n, _, _ := sub.Pending()
	return n
}

func (s *rawSub) ack(seqs ...uint64) {
	for _, seq := range seqs {
		s.send(s.ackInbox, "", &pb.Ack{Subject: s.channel, Sequence: seq})
	}
	s.sync()
}

func (s *rawSub) tryLeave(subject string) string {
	return s.errorOf(subject, &pb.UnsubscribeRequest{ClientID: s.id, Subject: s.channel, Inbox: s.ackInbox})
}

func (s *rawSub) leave(subject string) {
	s.Helper()
	equal(s, "leave", s.tryLeave(subject), "")
}

// connect returns a stan.go connection.
func connect(t testing.TB, url, id string, options ...stan.Option) stan.Conn {
	t.Helper()
	nc, err := vnet.Connect(url, nats.Timeout(patience), nats.MaxReconnects(-1), nats.ReconnectWait(patience/1000))
	must(t, err)
	t.Cleanup(nc.Close)
	sc, err := stan.Connect(clusterID, id, slices.Concat(
		[]stan.Option{stan.NatsConn(nc), stan.ConnectWait(patience), stan.PubAckWait(patience)}, options)...)
	must(t, err)
	t.Cleanup(func() {
		nc.Close()
		_ = sc.Close() // ends its goroutines
	})
	return sc
}

func (f *fixture) stan(id string, options ...stan.Option) stan.Conn {
	f.Helper()
	return connect(f, f.broker.URL(), id, options...)
}

// receiver collects what a stan.go subscription gets.
type receiver struct {
	testing.TB
	stan.Subscription
	messages chan *stan.Msg
}

func subscribe(t testing.TB, sc stan.Conn, channel, queue string, options ...stan.SubscriptionOption) *receiver {
	t.Helper()
	r := &receiver{TB: t, messages: make(chan *stan.Msg, 1<<14)}
	var err error
	r.Subscription, err = sc.QueueSubscribe(channel, queue, func(m *stan.Msg) { r.messages <- m },
		append([]stan.SubscriptionOption{stan.AckWait(time.Hour)}, options...)...)
	must(t, err)
	return r
}

func (r *receiver) next() *stan.Msg {
	r.Helper()
	select {
	case m := <-r.messages:
		return m
	case <-time.After(patience):
		r.Fatal("no message has arrived")
		return nil
	}
}

func (r *receiver) expect(seqs ...uint64) {
	r.Helper()
	for _, seq := range seqs {
		equal(r, "sequence", r.next().Sequence, seq)
	}
}
