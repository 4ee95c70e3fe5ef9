//go:build integration

package paths

import (
	"fmt"
	"net"
	"strings"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/test/system/mqtt"
)

// dialMQTT connects to the MQTT listener of a user's server.
func (p place) dialMQTT(c cell, user string) net.Conn {
	return overTCP(fmt.Sprint("127.0.0.1:", p(user).Node().Options().MQTT.Port))(c, user)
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
