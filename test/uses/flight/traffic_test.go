//go:build integration

package flight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

type message struct{ subject, payload string }

// end follows the numbered messages. No transform selects it.
var end = message{"call.end", "end"}

// message returns the message with a number. bad may be empty.
func (c cell) message(n int, bad string) message {
	switch {
	case bad == fails:
		return message{"call.fail", fmt.Sprint("svc.fails.", n)}
	case bad == hangs:
		return message{"call.ask", fmt.Sprint("svc.hangs.", n)}
	case c.change == movesMapping: // each subject is new to the publisher's cache
		return message{fmt.Sprint("in.", n), fmt.Sprint("svc.", n)}
	}
	return message{"call.ask", fmt.Sprint("svc.", n)}
}

// publishedAs returns the subject on which a message is published.
func (c cell) publishedAs(m message) string {
	if c.path.receiver == source || c.path.receiver == forward {
		return "raw." + m.subject
	}
	return m.subject
}

// receiver returns the payload of the next message.
type receiver func() (string, error)

// receivers prepares all receivers of the cell.
func (s *site) receivers() []receiver {
	switch s.path.receiver {
	case subscribers:
		return []receiver{s.subscribe("ann"), s.subscribe("amy"), s.subscribe("web")}
	case importers:
		return []receiver{s.subscribe("ivy"), s.subscribe("ian")}
	}
	return []receiver{s.consume()}
}

// soleReceiver prepares only the first of them.
func (s *site) soleReceiver() receiver {
	switch s.path.receiver {
	case subscribers:
		return s.subscribe("ann")
	case importers:
		return s.subscribe("ivy")
	}
	return s.consume()
}

func (s *site) subscribe(user string) receiver {
	sub := natsgo.Subscribe(s.t, s.bystander(user), "call.>")
	return func() (string, error) {
		m, err := sub.NextMsg(testcluster.Patience)
		if err != nil {
			return "", err
		}
		return string(m.Data), nil
	}
}

func (s *site) consume() receiver {
	ctx, cancel := context.WithTimeout(s.t.Context(), testcluster.Patience)
	defer cancel()
	js, err := jetstream.New(s.bystander("amy"))
	must(s.t, err)
	config := jetstream.StreamConfig{Name: "CALLS", Subjects: []string{"call.>"}, Storage: jetstream.MemoryStorage}
	if s.path.receiver == source {
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "RAW", Subjects: []string{"raw.>"}})
		must(s.t, err)
		config.Subjects = nil
		config.Sources = []*jetstream.StreamSource{{
			Name: "RAW", SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: "raw.>", Destination: ">"}},
		}}
	}
	stored, err := js.CreateStream(ctx, config)
	must(s.t, err)
	if s.path.receiver == forward {
		raw, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "RAW", Subjects: []string{"raw.>"}})
		must(s.t, err)
		_, err = raw.CreateConsumer(ctx, jetstream.ConsumerConfig{
			Durable: "forward", FilterSubject: "raw.call.>", Metadata: map[string]string{"trellis.forward": "call.>"},
		})
		must(s.t, err)
	}
	reading := jetstream.ConsumerConfig{Durable: "reader", MaxDeliver: 1, AckWait: time.Hour, MaxAckPending: -1}
	if s.path.hook == "consumer" {
		reading.Metadata = map[string]string{"trellis.transform": "waits"}
	}
	consumer, err := stored.CreateConsumer(ctx, reading)
	must(s.t, err)
	payloads := make(chan string, 2*s.burst+10)
	take := func(m jetstream.Msg) { payloads <- string(m.Data()) }
	consuming, err := consumer.Consume(take, jetstream.PullMaxMessages(200), jetstream.PullExpiry(time.Minute))
	must(s.t, err)
	s.t.Cleanup(consuming.Stop)
	return func() (string, error) {
		select {
		case payload := <-payloads:
			return payload, nil
		case <-time.After(testcluster.Patience):
			return "", nats.ErrTimeout
		}
	}
}

// untilEnd returns the payloads before that of end.
func (s *site) untilEnd(next receiver) (payloads []string) {
	s.t.Helper()
	for {
		payload, err := next()
		if errors.Is(err, nats.ErrTimeout) && s.service.isBusy() {
			continue
		}
		if err != nil {
			s.t.Fatalf("after %d messages: %v", len(payloads), err)
		}
		if payload == end.payload {
			return payloads
		}
		payloads = append(payloads, payload)
	}
}

func (s *site) await(token mqtt.Token) {
	s.t.Helper()
	for !token.WaitTimeout(testcluster.Patience) {
		if !s.service.isBusy() {
			s.t.Fatal("the MQTT client has got no response")
		}
	}
	must(s.t, token.Error())
}

func (s *site) connectDevice(socket *cork) mqtt.Client {
	options := mqtt.NewClientOptions().AddBroker("tcp://" + s.mqttAddr).SetClientID("device").SetProtocolVersion(4)
	options.SetUsername("ann").SetPassword("pw").SetAutoReconnect(false).SetWill("will", "lost", 0, false)
	options.SetCustomOpenConnectionFn(func(to *url.URL, _ mqtt.ClientOptions) (net.Conn, error) {
		return socket.Dial("tcp", to.Host)
	})
	device := mqtt.NewClient(options.SetKeepAlive(pingInterval).SetConnectTimeout(4 * testcluster.Patience))
	s.await(device.Connect())
	s.t.Cleanup(func() { device.Disconnect(0) })
	return device
}

// connectPublisher connects the cell's publisher. publish returns once the server's socket has the messages.
func (s *site) connectPublisher() (publish func(...message), leave func()) {
	socket, connect := new(cork), s.connectNATSPublisher
	if s.usesMQTT() {
		connect = s.connectMQTTPublisher
	}
	write, leave := connect(socket)
	return func(messages ...message) { socket.join(s.t, func() { write(messages...) }) }, leave
}

func (s *site) connectNATSPublisher(socket *cork) (publish func(...message), leave func()) {
	nc := s.connect(s.entry.URL(), "ann", nats.SetCustomDialer(socket))
	natsgo.Subscribe(s.t, nc, "tick")
	publish = func(messages ...message) {
		for _, m := range messages {
			must(s.t, nc.Publish(s.publishedAs(m), []byte(m.payload)))
		}
		awaitWritten(s.t, nc)
	}
	return publish, func() {
		switch {
		case s.publisher == closes:
			nc.Close()
			s.tick()
		case s.path.hook == "ingest": // the messages are then in the stream's inbox
			natsgo.Flush(s.t, nc)
		}
	}
}

func (s *site) connectMQTTPublisher(socket *cork) (publish func(...message), leave func()) {
	device := s.connectDevice(socket)
	s.await(device.Subscribe("tick", 0, func(mqtt.Client, mqtt.Message) {}))
	publish = func(messages ...message) {
		for _, m := range messages {
			s.await(device.Publish(strings.ReplaceAll(s.publishedAs(m), ".", "/"), 0, false, m.payload))
		}
	}
	return publish, func() {
		if s.publisher != keptAlive {
			device.Disconnect(uint(testcluster.Patience.Milliseconds()))
			s.tick()
		}
	}
}

// tick makes the server write to a publisher that has left. Only a write after the first one fails.
func (s *site) tick() {
	nc := s.bystander("ann")
	for range 5 {
		must(s.t, nc.Publish("tick", nil))
		natsgo.Flush(s.t, nc)
	}
}

// awaitWritten waits until the client has passed its messages to the socket. Flush would wait for the server too.
func awaitWritten(t *testing.T, nc *nats.Conn) {
	poll.Until(t, func() error {
		n, err := nc.Buffered()
		if n > 0 {
			return fmt.Errorf("%d bytes are not written", n)
		}
		return err
	})
}
