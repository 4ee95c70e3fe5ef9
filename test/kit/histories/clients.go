package histories

import (
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file generates histories for MQTT, HTTP and webhook clients that stay. Package test/system/sessions runs them.

// Events is the stream that the HTTP reader and the webhook read. It has the subjects events.a and events.b.
const Events = "EVENTS"

// The MQTT clients that move between servers.
const (
	Device     = "device"     // has a retained will, and publishes its status at each connection
	Worker     = "worker"     // the only member of a shared subscription, with a clean session
	Subscriber = "subscriber" // has a persistent session with QoS 2
	Publisher  = "publisher"  // has a persistent session
)

// PublishMQTT publishes messages for the subscribers, of which one is slow.
type PublishMQTT struct {
	Count, Size int
	QoS         byte
	// Stall cuts a server off from the others meanwhile, unless it is 0.
	Stall  time.Duration
	Server int
}

// PublishJobs publishes to a shared subscription that has a hung member and a healthy one.
type PublishJobs struct{ Count int }

// Retain publishes a retained message as a restricted user. A transform renames it.
type Retain struct{ Topic int }

// ConnectOncePerMessage publishes messages with QoS 0 and one client ID, each on a connection of its own.
type ConnectOncePerMessage struct {
	Servers []int
	Retain  bool
}

// Departure is what a client does with its old connection.
type Departure string

// The departures.
const (
	Abandon    Departure = "abandon"
	Close      Departure = "close"
	Disconnect Departure = "disconnect"
)

// Reconnect connects a client again. Its old server is cut off from the others for Stall.
type Reconnect struct {
	Client    string
	Server    int
	Departure Departure
	Stall     time.Duration
}

// ChangeOption gives an option its other value, by a reload or else by restarting each server. The runner numbers the
// options. A negative number reloads the unchanged file.
type ChangeOption struct{ Option int }

// FillMessageStream has $MQTT_msgs refuse a QoS 2 message, while its publisher tries these servers.
type FillMessageStream struct{ Servers []int }

// ReceiverOutage publishes events while the webhook's receiver is down, and may purge them before it is back.
type ReceiverOutage struct {
	Count int
	Purge bool
}

// PauseReader stops the HTTP reader during more events than its connection can buffer, and then purges them.
type PauseReader struct{ Keep uint64 }

// RestoreRetained backs up the retained messages, replaces one, and restores them.
type RestoreRetained struct{ Topic int }

// PublishEvents publishes to Events.
type PublishEvents struct{ Count int }

// GenerateForClients returns a history for three servers. It changes each of so many options at least once.
func GenerateForClients(o Options, options int) []Step {
	g := &generator{Rand: rand.New(rand.NewPCG(o.Seed, 1)), Options: o}
	events := &api.StreamConfig{Name: Events, Subjects: []string{"events.*"}, Replicas: 3}
	events.Retention = pick(g, api.LimitsRetention, api.InterestRetention)
	g.add(CreateStream{events})
	for _, option := range g.Perm(options) {
		g.add(ChangeOption{option})
	}
	for range o.Steps {
		g.steps = append(g.steps, g.clientStep(events))
	}
	rest := g.steps[1:]
	g.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return g.steps
}

func (g *generator) clientStep(events *api.StreamConfig) Step {
	if g.oneIn(25) {
		return Step{Disturbance: &Disturbance{Kind: Restore, Stream: Events}}
	}
	edited := clone(events)
	edited.MaxMsgs = pick[int64](g, 0, 100, 1000)
	edited.AllowDirect = g.oneIn(2)
	return Step{Action: pick[any](g,
		PublishMQTT{Count: 1 + g.IntN(40), Size: 10, QoS: pick[byte](g, 1, 2), Stall: g.stall(), Server: g.IntN(3)},
		PublishMQTT{Count: pick(g, 5, 120), Size: 100_000, QoS: pick[byte](g, 1, 2)},
		PublishJobs{pick(g, 10, 300)},
		Retain{g.IntN(3)}, RestoreRetained{g.IntN(3)},
		ConnectOncePerMessage{Servers: g.servers(), Retain: g.oneIn(2)},
		g.reconnect(Device), g.reconnect(Worker), g.reconnect(pick(g, Device, Worker, Subscriber, Publisher)),
		ChangeOption{-1},
		FillMessageStream{g.servers()},
		DeleteStream{pick(g, "$MQTT_rmsgs", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out")},
		EditStream{[]*api.StreamConfig{edited}},
		PublishEvents{1 + g.IntN(20)},
		ReceiverOutage{Count: 1 + g.IntN(20), Purge: !g.oneIn(3)},
		PauseReader{Keep: pick[uint64](g, 0, 1, 3)},
	)}
}

func (g *generator) stall() time.Duration {
	return pick(g, 0, 300*time.Millisecond, time.Second, time.Second, 3*time.Second)
}

func (g *generator) servers() []int {
	if g.oneIn(2) {
		same := g.IntN(3)
		return []int{same, same, same, same}
	}
	return []int{g.IntN(3), g.IntN(3), g.IntN(3), g.IntN(3)}
}

func (g *generator) reconnect(client string) Reconnect {
	return Reconnect{client, g.IntN(3), pick(g, Abandon, Close, Disconnect), g.stall()}
}
