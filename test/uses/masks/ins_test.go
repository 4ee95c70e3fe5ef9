//go:build integration

package masks

import (
	"fmt"
	"net/http"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// wayIn is one way in which a message reaches the account A.
type wayIn struct {
	name string // one token of a subject
	uses string // a module or a connection type, or ""
	to   destination
	send func(s *site, name string)
}

// destination says which ways out get a message.
type destination int

const (
	toHome    destination = iota
	toCluster             // of site.member
	toRejects
)

// tag is the part of a payload that a mask keeps, and secret the part that it removes.
func tag(name string) string    { return "(way " + name + ")" }
func secret(name string) string { return "(secret " + name + ")" }

func payload(name string) string { return fmt.Sprintf(`{"way":%q,"card":%q}`, tag(name), secret(name)) }

var ins = []wayIn{
	{name: "nats", uses: "STANDARD", send: func(s *site, name string) { s.publish(s.connect(ann), name) }},
	{name: "websocket", uses: "WEBSOCKET", send: func(s *site, name string) {
		s.publish(s.connectTo("ws://"+s.webSocketAddr, ann), name)
	}},
	{name: "leaf", uses: "LEAFNODE", send: func(s *site, name string) {
		s.ordersFromLeaf() // its response follows the stream's subscription
		s.publish(s.leaf.Connect(), name)
	}},
	{name: "http", uses: "MODULE", send: func(s *site, name string) {
		s.call(http.DefaultClient, "POST", "http://"+s.httpAddr+"/v1/publish/orders."+name, payload(name))
	}},
	{name: "qos0", uses: "MQTT", send: fromDevice(mqtt.Packet{})},
	{name: "qos1", uses: "mqtt", send: fromDevice(mqtt.Packet{QoS: 1})},
	{name: "qos2", uses: "mqtt", send: fromDevice(mqtt.Packet{QoS: 2})},
	{name: "retained", uses: "mqtt", send: fromDevice(mqtt.Packet{QoS: 1, Retain: true})},
	{name: "will", uses: "mqtt", send: asWill("orders/")},
	{name: "publication", send: func(s *site, name string) {
		natsgo.Publish(s, s.connect(ann), "audited."+name, payload(name))
	}},
	{name: "will-publication", uses: "mqtt", send: asWill("audited/")},
	{name: "forward", uses: "jetstream", send: func(s *site, name string) {
		s.stage(name, "trellis.forward")
	}},
	{name: "dead-letter", uses: "jetstream", send: func(s *site, name string) {
		consumer := s.stage(name, "trellis.dead_letter")
		check(s, must(consumer.Next(jetstream.FetchMaxWait(patience)))(s).Term())
	}},
	{name: "invalid", to: toRejects, send: func(s *site, name string) { s.publish(s.connect(ann), name) }},
	{name: "cluster", to: toCluster, send: func(s *site, name string) {
		s.publish(s.connectTo(s.member.URL(), ann), name)
	}},
}

// namesTo returns the names of the ways in that lead to a destination.
func namesTo(to destination) (names []string) {
	for _, in := range ins {
		if in.to == to {
			names = append(names, in.name)
		}
	}
	return names
}

func (s *site) publish(nc *nats.Conn, name string) {
	natsgo.Publish(s, nc, "orders."+name, payload(name))
}

func (s *site) device(connect mqtt.Connect) *mqtt.Client {
	connect.User = ann
	connect.Password = password
	return mqtt.Open(s, s.mqttAddr, 5, connect)
}

func fromDevice(form mqtt.Packet) func(*site, string) {
	return func(s *site, name string) {
		p := form
		p.Topic = "orders/" + name
		p.Payload = payload(name)
		s.device(mqtt.Connect{ID: name, Resume: true}).Publish(p)
	}
}

func asWill(prefix string) func(*site, string) {
	return func(s *site, name string) {
		will := &mqtt.Packet{Topic: prefix + name, Payload: payload(name), QoS: 1}
		check(s, s.device(mqtt.Connect{ID: name, Will: will}).Conn.Close())
	}
}

// stage stores a message in memory, on a subject that no mask selects. It returns a consumer whose metadata names a
// subject of the orders under a key.
func (s *site) stage(name, key string) jetstream.Consumer {
	nc := s.connect(ann)
	config := jetstream.StreamConfig{Name: name, Subjects: []string{"staged." + name}, Storage: jetstream.MemoryStorage}
	stream := s.addStream(nc, config)
	must(nc.Request("staged."+name, []byte(payload(name)), patience))(s)
	consumer := jetstream.ConsumerConfig{Durable: name, Metadata: map[string]string{key: s.mapped(name)}}
	return must(stream.CreateConsumer(s.Context(), consumer))(s)
}
