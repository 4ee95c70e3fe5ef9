//go:build simulation

package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{
	name: "mqtt", share: 0.2, start: startMQTT,
	covers: []string{"module mqtt", "source plugins/mqtt/internal/state/account.go", "source core/session/retrier.go"},
	config: func(w *world, c *configuration) {
		const block = `mqtt { listen: "NAME:1883", ack_wait: "2s", stream_replicas: %d }`
		c.top = append(c.top, fmt.Sprintf(block, min(len(w.servers), 3)))
		c.transforms = append(c.transforms, `{ name: busy, driver: busy, on: publish, subjects: "READINGS.*" }`)
	},
})

// The transform "busy" is over its limit in every fifth second.
var _ = register(&scripts, script{name: "busy", handle: func(c call) error {
	if time.Now().Unix()%5 != 0 {
		c.answer.Keep()
		return nil
	}
	c.answer.Reject("not now")
	c.answer.MarkTemporary(c.answer.Answered() - 1)
	return nil
}})

// mqttClient is a device that connects to any server when it has lost its connection. One goroutine uses it.
type mqttClient struct {
	w       *world
	options *paho.ClientOptions
	conn    paho.Client
}

func (w *world) newMQTTClient(id string) *mqttClient {
	d := w.dice("mqtt " + id)
	dial := func(*url.URL, paho.ClientOptions) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return w.network.Host(clientHost).DialContext(ctx, "tcp", pick(d, w.servers...).name+":1883")
	}
	options := paho.NewClientOptions().AddBroker("tcp://any:1883").SetCustomOpenConnectionFn(dial).
		SetClientID(id).SetUsername("app").SetPassword("app").SetProtocolVersion(4).SetAutoReconnect(false).
		SetKeepAlive(4 * time.Second).SetPingTimeout(requestTimeout).SetConnectTimeout(10 * time.Second)
	return &mqttClient{w: w, options: options}
}

func (c *mqttClient) connect() error {
	if c.conn != nil && c.conn.IsConnectionOpen() {
		return nil
	}
	c.conn = paho.NewClient(c.options)
	err := completed(c.conn.Connect())
	c.w.tracef("MQTT %s connects: %v", c.options.ClientID, err)
	return err
}

func completed(token paho.Token) error {
	if !token.WaitTimeout(15 * time.Second) {
		return errors.New("no response")
	}
	return token.Error()
}

// startMQTT adds a session that subscribes once, and must get every message that a publisher has had acknowledged.
func startMQTT(w *world, d dice) {
	l := w.newLedger("mqtt")
	var received, acknowledged sync.Map
	subscriber, publisher := w.newMQTTClient("subscriber"), w.newMQTTClient("publisher")
	subscriber.options.SetCleanSession(false).SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) {
		received.Store(l.verify(strings.ReplaceAll(m.Topic(), "/", "."), m.Payload()).ID, true)
	})
	w.await("the MQTT session", subscriber.connect)
	must(completed(subscriber.conn.Subscribe("mqtt/+", pick[byte](d, 1, 2), nil)))
	w.repeat("mqtt session", 5*poll, 5*time.Second, func(d dice) {
		if subscriber.connect() == nil && d.chance(0.2) {
			subscriber.conn.Disconnect(100)
		}
	})
	publish := func() error {
		defer w.activity("mqtt")()
		if err := publisher.connect(); err != nil {
			return err
		}
		m := l.newMessage(d)
		payload, err := json.Marshal(m)
		must(err)
		err = completed(publisher.conn.Publish("mqtt/"+m.Key, pick[byte](d, 1, 2), false, payload))
		w.tracef("publish of %s: %v", m.ID, err)
		if err == nil {
			acknowledged.Store(m.ID, true)
		}
		return err
	}
	w.repeat("mqtt publishes", poll, 2*time.Second, func(dice) {
		_ = publish() // it may fail during faults
	})
	w.finally("an MQTT publish", l.unlessForfeited(publish))
	w.finally("the MQTT session to get its messages", l.unlessForfeited(func() error {
		err := subscriber.connect()
		for id := range acknowledged.Range {
			if _, ok := received.Load(id); !ok {
				return errors.Join(err, fmt.Errorf("it lacks %s", id))
			}
		}
		return err
	}))
	startReadings(w, d)
	if w.uses("devices") {
		startDevices(w, l)
	}
}

// startReadings adds a stream that captures the topics of a device, and must store each acknowledged message once.
func startReadings(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{Name: "READINGS"})
	device := w.newMQTTClient("sensor")
	var acknowledged sync.Map
	w.repeat("mqtt readings", poll, time.Second, func(d dice) {
		defer w.activity("mqtt")()
		if device.connect() != nil {
			return
		}
		tokens := make(map[string]paho.Token)
		for range between(d, 1, 6) {
			m := st.newMessage(d)
			tokens[m.ID] = device.conn.Publish(st.name+"/"+m.Key, pick[byte](d, 1, 2), false, m.payload())
		}
		for id, token := range tokens {
			err := completed(token)
			w.tracef("publish of %s: %v", id, err)
			if err != nil { // it may fail during faults
				return
			}
			acknowledged.Store(id, true)
		}
	})
	w.finally(st.name+" to have the acknowledged readings", st.unlessForfeited(func() error {
		stored := make(map[any]bool)
		err := st.read(w.admin, func(sequence uint64, m jetstream.Msg) {
			stored[st.received(sequence, m.Subject(), m.Data()).ID] = true
		})
		for id := range acknowledged.Range {
			if !stored[id] {
				return errors.Join(err, fmt.Errorf("it lacks %s", id))
			}
		}
		return err
	}))
}
