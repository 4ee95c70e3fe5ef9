//go:build integration

package paths

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"weak"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// census knows objects of a server without keeping them alive.
type census struct {
	mu    sync.Mutex
	alive map[string][]func() bool // by kind
}

func watch[T any](c *census, kind string, object *T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pointer := weak.Make(object)
	c.alive[kind] = append(c.alive[kind], func() bool { return pointer.Value() != nil })
}

// survivors returns the number of objects that are still there, by kind.
func (c *census) survivors() map[string]int {
	runtime.GC()
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := make(map[string]int)
	for kind, all := range c.alive {
		for _, isAlive := range all {
			if isAlive() {
				counts[kind]++
			}
		}
	}
	return counts
}

func (c *census) awaitCollection(t *testing.T) {
	t.Helper()
	poll.Until(t, func() error {
		if left := c.survivors(); len(left) > 0 {
			return fmt.Errorf("these are still in memory: %v", left)
		}
		return nil
	})
}

// watchedStamp is a driver that puts each of its transformers on a census.
type watchedStamp struct {
	stamp
	census *census
}

func (w watchedStamp) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	opened := new(w)
	watch(w.census, "transform", opened)
	return opened, nil
}

const churnConfig = `
	jetstream {}
	mqtt { listen: %q, js_api_timeout: "30s" }
	websocket { listen: %q, no_tls: true, handshake_timeout: "30s" }
	leafnodes { listen: %q, authorization { timeout: 30 } }
	authorization { timeout: 30 }
	no_auth_user: owner
	accounts {
		A { jetstream: enabled, users: [{user: owner, password: p}], exports: [{stream: "to.>"}] }
		C { users: [{user: importer, password: p}], imports: [{stream: {account: A, subject: "to.>"}}] }
		%s
	}
	transforms: [%s]`

// Each object is the receiver of a publisher that stays connected, and is idle from then on.
func TestWhatHasEndedIsCollected(t *testing.T) {
	t.Parallel()
	c, objects := testcluster.Start(t, testcluster.Options{}), &census{alive: make(map[string][]func() bool)}
	s := &site{T: t, server: c.Reserve(), mqttAddr: freeport.Addr(t)}
	webSocket, leafs := freeport.Addr(t), s.server.ReserveLeafAddr()
	configure := func(account, transforms string) {
		s.server.Settings = testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(churnConfig, s.mqttAddr, webSocket, leafs, account, transforms),
		}
	}
	configure("", "")
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, watchedStamp{census: objects})
	s.server.Drivers = &drivers
	s.server.Start()
	s.owner = s.connect(owner)
	dispatcher := s.server.Node().Broker().Sessions().Dispatcher()
	client := func(url, user string) func(subject string) func() {
		return func(subject string) func() {
			nc := connect(cell{T: t}, url, user)
			natsgo.Subscribe(t, nc, subject)
			return nc.Close
		}
	}
	// A kind starts a receiver on a subject, and returns what ends it.
	kinds := map[string]func(subject string) (end func()){
		"client":           client(s.server.URL(), owner),
		"importing client": client(s.server.URL(), importer),
		"WebSocket client": client("ws://"+webSocket, owner),
		"MQTT client": func(subject string) func() {
			device := mqtt.Open(t, s.mqttAddr, 5, mqtt.Connect{ID: subject[3:], User: owner, Password: password})
			device.Subscribe("to/"+subject[3:], 1)
			return func() { s.must(device.Conn.Close()) }
		},
		"leaf node": func(subject string) func() {
			leaf := c.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
				`leafnodes { remotes: [{url: "nats://owner:p@%s", first_info_timeout: "30s"}] }`, leafs)})
			natsgo.Subscribe(t, leaf.Connect(nats.NoReconnect()), subject)
			return leaf.Stop
		},
		"stream with consumers": func(subject string) func() {
			name := subject[3:]
			s.addStream(s.owner, name, fmt.Sprintf(`"subjects": [%q]`, subject))
			s.addConsumer(s.owner, name, "pull", `"description": ""`)
			s.addConsumer(s.owner, name, "push", `"deliver_subject": "pushed"`)
			return func() {
				s.must(s.pull(s.owner, name, "pull").AckSync())
				s.last(s.owner, name, subject)
				s.call(s.owner, "$JS.API.STREAM.DELETE."+name, "")
			}
		},
	}
	natsgo.Subscribe(t, s.owner, "pushed")
	number := 0
	for round := range testsize.Pick(3, 30) {
		account := fmt.Sprint("GUEST", round)
		configure(fmt.Sprintf("%s { jetstream: enabled, users: [{user: guest, password: p}] }", account),
			fmt.Sprintf(`{name: t%d, driver: stamp, on: [publish, ingest, deliver], subjects: "to.>"}`, round))
		s.server.Reload()
		guest := s.connect("guest")
		s.call(guest, "$JS.API.INFO", "")
		guest.Close()
		watch(objects, "account", dispatcher.ActiveAccount(account))
		for kind, start := range kinds {
			number++
			subject := fmt.Sprint("to.n", number)
			end := start(subject)
			poll.Until(t, func() error {
				found := matchWith(dispatcher.ActiveAccount("A").Interest().Match, subject)
				if len(found.Plain) == 0 {
					return fmt.Errorf("the %s has not subscribed", kind)
				}
				watch(objects, kind, found.Plain[0].Target())
				return nil
			})
			idle := s.connect(owner)
			for range 3 {
				natsgo.Publish(t, idle, subject, "x")
			}
			natsgo.Flush(t, idle)
			end()
		}
	}
	configure("", "")
	s.server.Reload()
	objects.awaitCollection(t)
}

func matchWith[E sublist.Entry](match func(string, *sublist.Result[E]), subject string) (found sublist.Result[E]) {
	match(subject, &found)
	return found
}
