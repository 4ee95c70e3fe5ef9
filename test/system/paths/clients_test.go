package paths

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"
	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const patience = testcluster.Patience

// sender sends one message on the cell's subject that ends with name. A refusal is no error: only what the receiver
// gets counts.
type sender func(c cell, user, name, payload string)

// receiver prepares to receive on the cell's subjects that end with one of names. next returns the next payload.
type receiver func(c cell, user string, names ...string) (next func() string)

// dialer opens a connection to a user's server.
type dialer func(c cell, user string) net.Conn

func must[T any](value T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
		return value
	}
}

func overTCP(address string) dialer {
	return func(c cell, _ string) net.Conn { return must(net.Dial("tcp", address))(c) }
}

func (p place) dial(c cell, user string) net.Conn { return overTCP(p(user).Addr)(c, user) }

func (p place) url(user string) string { return p(user).URL() }

func connect(c cell, url, user string) *nats.Conn {
	ignoreViolations := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return natsgo.Connect(c, url, nats.UserInfo(user, password), ignoreViolations)
}

// natsPublisher writes the protocol itself, because a client library would refuse a large message before the server.
func natsPublisher(dial dialer) sender {
	return func(c cell, user, name, payload string) {
		conn := dial(c, user)
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(patience))
		login := wire.Login(fmt.Sprintf(`"user":%q,"pass":%q`, user, password))
		_, _ = fmt.Fprint(conn, login, wire.Pub(c.subject(name), payload), "PING\r\n")
		for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != "PONG"; {
		}
	}
}

func natsSubscriber(url func(user string) string) receiver {
	return func(c cell, user string, _ ...string) func() string {
		return payloads(c, natsgo.Subscribe(c.T, connect(c, url(user), user), c.subject("*")))
	}
}

func payloads(c cell, sub *nats.Subscription) func() string {
	return func() string { return string(must(sub.NextMsg(patience))(c).Data) }
}

// fromStream returns a receiver that stores the cell's subjects in a stream, and reads that with read.
func fromStream(p place, read func(c cell, nc *nats.Conn, s jetstream.Stream) func() string) receiver {
	return func(c cell, user string, _ ...string) (next func() string) {
		config := jetstream.StreamConfig{
			Name: c.id, Subjects: []string{c.subject("*")}, Storage: jetstream.MemoryStorage, AllowDirect: true,
		}
		if p(user).GatewayName != "" {
			config.Placement = &jetstream.Placement{Tags: []string{streamTag}}
		}
		nc := connect(c, p.url(user), user)
		js := must(jetstream.New(nc))(c)
		poll.Until(c, func() error { // a cluster must elect its leader first
			s, err := js.CreateStream(c.Context(), config)
			if err == nil {
				next = read(c, nc, s)
			}
			return err
		})
		return next
	}
}

func pull(c cell, _ *nats.Conn, s jetstream.Stream) func() string {
	consumer := must(s.CreateConsumer(c.Context(), jetstream.ConsumerConfig{Durable: "pull"}))(c)
	return func() string { return string(must(consumer.Next(jetstream.FetchMaxWait(patience)))(c).Data()) }
}

func push(c cell, nc *nats.Conn, s jetstream.Stream) func() string {
	sub := natsgo.Subscribe(c.T, nc, nats.NewInbox())
	must(s.CreatePushConsumer(c.Context(), jetstream.ConsumerConfig{Durable: "push", DeliverSubject: sub.Subject}))(c)
	return payloads(c, sub)
}

// get reads the stream's first message, with a direct get or with STREAM.MSG.GET.
func get(direct bool) func(cell, *nats.Conn, jetstream.Stream) func() string {
	return func(c cell, _ *nats.Conn, s jetstream.Stream) func() string {
		s.CachedInfo().Config.AllowDirect = direct // the library chooses by this
		return func() (payload string) {
			poll.Until(c, func() error {
				m, err := s.GetMsg(c.Context(), 1)
				if err == nil {
					payload = string(m.Data)
				}
				return err
			})
			return payload
		}
	}
}

// device is a kind of MQTT client.
type device struct {
	dial      dialer
	level     byte
	qos       byte
	retain    bool
	sparkplug bool // it publishes birth messages, and subscribes to their copies
}

func (d device) topic(c cell, name string) string {
	if d.sparkplug {
		return "spBv1.0/" + c.id + "/NBIRTH/" + name
	}
	return strings.ReplaceAll(c.subject(name), ".", "/")
}

// connect returns nil if the server refuses the client.
func (d device) connect(c cell, user string, connect mqtt.Connect) *mqtt.Client {
	client := mqtt.NewClient(c, d.dial(c, user), d.level)
	connect.User, connect.Password = user, password
	_, _ = client.Conn.Write(connect.Encode(d.level))
	if ack, err := client.Read(); err != nil || ack.Code != 0 {
		return nil
	}
	return client
}

func (d device) publish(c cell, user, name, payload string) {
	client := d.connect(c, user, mqtt.Connect{ID: nuid.Next()})
	defer client.Conn.Close()
	exchange := func(packets ...mqtt.Packet) mqtt.Packet {
		for _, p := range packets {
			_, _ = client.Conn.Write(p.Encode(d.level))
		}
		response, _ := client.Read()
		return response
	}
	p := mqtt.Packet{Type: mqtt.PUBLISH, ID: 1, Topic: d.topic(c, name), Payload: payload, QoS: d.qos, Retain: d.retain}
	if d.qos == 0 {
		exchange(p, mqtt.Packet{Type: mqtt.PINGREQ})
	} else if ack := exchange(p); ack.Type == mqtt.PUBREC && ack.Code < 0x80 {
		exchange(mqtt.Packet{Type: mqtt.PUBREL, ID: p.ID})
	}
}

func (d device) leaveWill(c cell, user, name, payload string) {
	will := &mqtt.Packet{Topic: d.topic(c, name), Payload: payload, QoS: d.qos}
	if client := d.connect(c, user, mqtt.Connect{ID: nuid.Next(), Will: will}); client != nil {
		client.Conn.Close()
	}
}

func (d device) subscribeTo(c cell, user, filter string, connect mqtt.Connect) *mqtt.Client {
	client := d.connect(c, user, connect)
	client.Subscribe(filter, d.qos)
	return client
}

func published(client *mqtt.Client) func() string {
	return func() string { return client.Expect(mqtt.PUBLISH).Payload }
}

func (d device) subscribe(c cell, user string, _ ...string) func() string {
	filter := d.topic(c, "+")
	if d.sparkplug {
		filter = "$sparkplug/certificates/" + filter
	}
	return published(d.subscribeTo(c, user, filter, mqtt.Connect{ID: c.id}))
}

func (d device) share(c cell, user string, _ ...string) func() string {
	return published(d.subscribeTo(c, user, "$share/group/"+d.topic(c, "+"), mqtt.Connect{ID: c.id}))
}

// subscribeLater subscribes when the messages have been sent, and so gets only retained ones.
func (d device) subscribeLater(c cell, user string, _ ...string) func() string {
	return func() string { return d.subscribe(c, user)() }
}

// resume is offline while the messages are sent.
func (d device) resume(c cell, user string, _ ...string) func() string {
	session := mqtt.Connect{ID: c.id, Resume: true}
	d.subscribeTo(c, user, d.topic(c, "+"), session).Disconnect()
	return func() string { return published(d.connect(c, user, session))() }
}

// connectStreaming returns nil if no streaming server answers.
func connectStreaming(c cell, p place, user string) stan.Conn {
	nc := connect(c, p.url(user), user)
	sc, err := stan.Connect("test-cluster", nuid.Next(), stan.NatsConn(nc), stan.ConnectWait(patience))
	if err != nil {
		return nil
	}
	c.Cleanup(func() { _ = sc.Close() })
	return sc
}

func streamingPublisher(p place) sender {
	return func(c cell, user, name, payload string) {
		if sc := connectStreaming(c, p, user); sc != nil {
			// A denied request is not answered.
			_, _ = sc.PublishAsync(c.subject(name), []byte(payload), func(string, error) {})
			_ = sc.NatsConn().Flush()
		}
	}
}

func streamingSubscriber(p place) receiver {
	return func(c cell, user string, names ...string) func() string {
		sc, received := connectStreaming(c, p, user), make(chan string, 8)
		for _, name := range names {
			poll.Until(c, func() error { // a bridge must create its stream first
				_, err := sc.Subscribe(c.subject(name), func(m *stan.Msg) { received <- string(m.Data) })
				return err
			})
		}
		return func() string { return natsgo.Await(c.T, "a message", received) }
	}
}
