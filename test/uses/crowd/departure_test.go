//go:build integration

package crowd

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// fleet is MQTT devices of two accounts. They begin on the first server, and each has a will and a consumer.
type fleet struct {
	*testcluster.Cluster
	t       *testing.T
	devices []*mqtt.Client
	expiry  uint32 // of their sessions, in seconds
	wills   atomic.Int64
}

var fleetUsers = []string{"a", "b"}

func deviceAddr(server int) string { return fmt.Sprint("127.0.0.1:", 1883+server) }

// startFleet gives the API a queue that is as small beside the fleet as the default is beside 50,000 devices.
func startFleet(t *testing.T, servers, size int, expiry uint32) *fleet {
	f := &fleet{Cluster: testcluster.Start(t, testcluster.Options{}), t: t, expiry: expiry}
	var routes []string
	for range servers {
		routes = append(routes, f.Reserve().RouteURL())
	}
	for i, s := range f.Servers {
		s.Settings = testcluster.Settings{Standalone: servers == 1, Routes: routes}
		s.Settings.Config = fmt.Sprintf(`jetstream { store_dir: %q, request_queue_limit: %d }, mqtt { listen: %q }
			accounts {
				A { jetstream: enabled, users: [{ user: a, password: pw }] }
				B { jetstream: enabled, users: [{ user: b, password: pw }] }
			}`, t.TempDir(), size/5, deviceAddr(i))
		s.Start()
	}
	time.Sleep(5 * time.Second) // for the election
	for i := range size {
		f.devices = append(f.devices, f.connect(0, i))
	}
	for _, user := range fleetUsers {
		nc := f.client(servers-1, user)
		_, err := nc.Subscribe("will.*", func(*nats.Msg) { f.wills.Add(1) })
		must(t, err)
	}
	time.Sleep(time.Second) // for the interest
	return f
}

func (f *fleet) client(server int, user string) *nats.Conn {
	return f.Servers[server].Connect(nats.UserInfo(user, "pw"))
}

func (f *fleet) connect(server, device int) *mqtt.Client {
	connect := mqtt.Connect{ID: fmt.Sprint("d", device), User: fleetUsers[device%len(fleetUsers)], Password: "pw"}
	connect.Will = &mqtt.Packet{Topic: fmt.Sprint("will/", device), Payload: "gone", QoS: 1, Retain: true}
	connect.Props.SessionExpiryInterval = &f.expiry
	c := mqtt.Open(f.t, deviceAddr(server), 5, connect)
	c.Subscribe(fmt.Sprint("commands/", device), 1)
	return c
}

func (f *fleet) loseLink() {
	for _, c := range f.devices {
		c.Conn.Close()
	}
}

// stored counts the session records and the consumers of both accounts.
func (f *fleet) stored() (sessions, consumers int, err error) {
	for _, user := range fleetUsers {
		nc := f.client(len(f.Servers)-1, user)
		defer nc.Close()
		js, _ := nc.JetStream() // fails only for options
		records, err := js.StreamInfo("$MQTT_sess")
		if err != nil {
			return 0, 0, err
		}
		messages, err := js.StreamInfo("$MQTT_msgs")
		if err != nil {
			return 0, 0, err
		}
		sessions += int(records.State.Msgs)
		consumers += messages.State.Consumers
	}
	return sessions, consumers, nil
}

func (f *fleet) awaitStored(devices int) {
	poll.Until(f.t, func() error {
		sessions, consumers, err := f.stored()
		if err == nil && (sessions != devices || consumers != devices) {
			time.Sleep(time.Second)
			return fmt.Errorf("the store has %d sessions and %d consumers, want %d", sessions, consumers, devices)
		}
		return err
	})
}

// keepAsking sends API requests to the devices' server, and fails the test unless each gets a response.
func (f *fleet) keepAsking() (stop func()) {
	var askers sync.WaitGroup
	var stopped atomic.Bool
	for _, user := range fleetUsers {
		nc := f.client(0, user)
		askers.Go(func() {
			for pause := time.Microsecond; !stopped.Load(); pause = min(2*pause, 200*time.Millisecond) {
				_, err := nc.Request("$JS.API.STREAM.MSG.GET.$MQTT_rmsgs", []byte(`{"seq":1}`), 5*time.Second)
				if err != nil {
					f.t.Errorf("a client's request: %v", err)
				}
				time.Sleep(pause)
			}
		})
	}
	return func() {
		stopped.Store(true)
		askers.Wait()
		for _, s := range f.Servers {
			if n := s.Log.Count("API queue is full"); n > 0 {
				f.t.Errorf("the API queue of %s has overflowed %d times", s.Name, n)
			}
		}
	}
}

// A departure is how a fleet leaves.
type departure struct {
	name   string
	expiry uint32
	run    func(f *fleet)
}

var departures = []departure{
	{"clean sessions end", 0, (*fleet).leave},
	{"sessions expire", 2, (*fleet).leave},
	{"some come back", 0, (*fleet).leaveAndReturn},
	{"the server restarts", 0, (*fleet).leaveAndRestart},
}

func (f *fleet) leave() {
	defer f.keepAsking()()
	f.loseLink()
	f.awaitStored(0)
	time.Sleep(time.Second)
	if wills := int(f.wills.Load()); wills != len(f.devices) {
		f.t.Errorf("%d wills of %d devices were published", wills, len(f.devices))
	}
}

// leaveAndReturn brings back the devices that have left last, one to each server.
func (f *fleet) leaveAndReturn() {
	defer f.keepAsking()()
	f.loseLink()
	returned := make(map[int]*mqtt.Client)
	for server := range f.Servers {
		time.Sleep(time.Millisecond)
		device := len(f.devices) - 1 - server
		returned[device] = f.connect(server, device)
	}
	f.awaitStored(len(returned))
	for device, c := range returned {
		topic := fmt.Sprint("commands/", device)
		c.Send(mqtt.Packet{Topic: topic, Payload: "go", QoS: 1, ID: 1})
		first, second := c.Next(), c.Next() // the PUBACK and the message, in any order
		if first.Topic+second.Topic != topic {
			f.t.Errorf("device %d has got %v and %v", device, first, second)
		}
	}
}

func (f *fleet) leaveAndRestart() {
	f.loseLink()
	f.Servers[0].Stop()
	f.Servers[0].Start()
	f.awaitStored(0)
}

func TestGeneratedDeparturesDisplaceNoClientAndLeaveNothing(t *testing.T) {
	for _, servers := range []int{1, 3} {
		for i, d := range departures {
			if servers > 1 && i != 2 && !testsize.Extended() {
				continue
			}
			t.Run(fmt.Sprintf("%d servers/%s", servers, d.name), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { d.run(startFleet(t, servers, testsize.Pick(160, 2000), d.expiry)) })
			})
		}
	}
}
