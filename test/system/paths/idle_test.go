//go:build integration

package paths

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// bufferWatch is a driver that puts the memory of each payload on a census, and changes nothing.
type bufferWatch struct {
	stamp
	census *census
}

func (w bufferWatch) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return w, nil
}

func (w bufferWatch) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		watch(w.census, "read buffer", &m.Payload[0])
		answer.Keep()
	}
	return nil
}

const idleConfig = `
	max_payload: 2MB
	jetstream {}
	mqtt { listen: %q, js_api_timeout: "30s" }
	websocket { listen: %q, no_tls: true, handshake_timeout: "30s" }
	authorization { timeout: 30 }
	accounts {
		A { jetstream: enabled, users: [{user: owner, password: p}], exports: [{stream: "to.>"}] }
		C {
			jetstream: enabled, users: [{user: importer, password: p}]
			imports: [{stream: {account: A, subject: "to.>"}, prefix: renamed}]
		}
	}
	transforms: [{name: watch, driver: stamp, on: publish, subjects: "to.>"}]`

func TestIdlePublishersAndServicesKeepNoBuffer(t *testing.T) {
	t.Parallel()
	c, buffers := testcluster.Start(t, testcluster.Options{}), &census{alive: make(map[string][]func() bool)}
	s, webSocket := &site{T: t, server: c.Reserve(), mqttAddr: freeport.Addr(t)}, freeport.Addr(t)
	s.server.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(idleConfig, s.mqttAddr, webSocket)}
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, bufferWatch{census: buffers})
	s.server.Drivers = &drivers
	s.server.Start()
	handled := make(chan struct{}, 1)
	service, err := s.server.Node().Broker().NewService(broker.ServiceOptions{
		Name: "watch", NonBlocking: true, Handle: func(m *broker.Message) {
			watch(buffers, "buffer of the service", &m.Payload[0])
			handled <- struct{}{}
		},
	})
	s.must(err)
	defer service.Close()
	s.must(service.Subscribe("C", "renamed.to.>", ""))

	payload := strings.Repeat("x", 1100<<10) // too large for the pools, from which other tests would take its buffer
	for _, url := range []string{s.server.URL(), "ws://" + webSocket} {
		natsgo.Publish(t, connect(cell{T: t}, url, owner), "to.idle", payload)
		natsgo.Await(t, "the message from "+url, handled)
	}
	device := mqtt.Open(t, s.mqttAddr, 5, mqtt.Connect{ID: "idle", User: owner, Password: password})
	device.Publish(mqtt.Packet{Topic: "to/idle", Payload: payload})
	natsgo.Await(t, "the message of the device", handled)
	buffers.awaitCollection(t)
}
