//go:build integration

package flight

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// cell is one case. The zero value of a field means none.
type cell struct {
	runtime   string
	path      path
	burst     int
	delay     time.Duration // of the service, for each message
	timeout   time.Duration // replaces shortTimeout
	bad       string        // what one message of the burst does
	badAt     int
	publisher string
	neighbour string
	change    string
	late      bool   // the change comes while the second message waits, and not the first
	leafAddr  string // on which the server accepts leaf nodes
	routed    bool   // the publisher and the service are on another server of the cluster
	deployed  bool   // the transform is deployed and upgraded, instead of configured and reloaded
}

// path is the transform's hook, and how the messages are received.
type path struct{ hook, receiver string }

// The receivers.
const (
	subscribers = "subscribers" // three users of the publisher's account, one of them on WebSocket
	importers   = "importers"   // two users of another account
	stream      = "stream"
	source      = "source"  // a stream that copies the messages from another
	forward     = "forward" // a stream to which a consumer of another forwards the messages
	fetch       = "fetch"
)

var paths = []path{
	{"publish", subscribers}, {"publish", stream}, {"ingest", stream}, {"ingest", source}, {"deliver", subscribers},
	{"deliver", fetch}, {"export", importers}, {"import", importers}, {"consumer", fetch},
	{"publish", forward}, {"ingest", forward},
}

// The runtimes.
const (
	compiledIn = "compiled in"
	process    = "process"
	module     = "module"
	script     = "script"
)

// The bad messages.
const (
	fails = "fails"
	hangs = "hangs"
)

// The publishers, besides a client that stays.
const (
	closes      = "closes"      // at once, and its subscription then gets messages
	disconnects = "disconnects" // likewise, but an MQTT device with a will
	reconnects  = "reconnects"  // an MQTT device that comes back at once
	pinged      = "pinged"      // its messages wait for several ping intervals
	keptAlive   = "kept alive"  // an MQTT device whose messages wait for longer than its keep-alive
)

// The neighbours. Each is a deliver transform that reads the subscriber, and does not select the cell's messages.
const (
	otherTenant  = "other tenant"
	otherAccount = "other account"
	otherSubject = "other subject"
)

// The changes.
const (
	movesHook    = "moves the hook" // between publish and ingest
	movesMapping = "moves a mapping"
	lowersGrant  = "lowers a grant"
	raisesGrant  = "raises a grant"
	lowersLimits = "lowers limits"
	raisesLimits = "raises limits"
)

// version is what a change can alter.
type version struct {
	hook     string
	mappedTo string // the subject that "in.*" becomes
	grant    string
	generous bool // its limits are higher
}

func (c cell) versions() (old, next version) {
	old = version{hook: c.path.hook, mappedTo: "call.ask", grant: "svc.>"}
	next = old
	switch c.change {
	case movesHook:
		next.hook = map[string]string{"publish": "ingest", "ingest": "publish"}[old.hook]
	case movesMapping:
		next.mappedTo = "call.mask"
	case lowersGrant:
		next.grant = "svc.end"
	case raisesGrant:
		old.grant = "svc.end"
	case lowersLimits:
		old.generous = true
	case raisesLimits:
		next.generous = true
	}
	return old, next
}

// isPatient reports whether the transform's timeout is out of the way, so that the service can hold a message back.
func (c cell) isPatient() bool {
	return c.bad != hangs && c.delay*time.Duration(c.burst) < shortTimeout
}

func (c cell) usesMQTT() bool {
	return c.publisher == disconnects || c.publisher == reconnects || c.publisher == keptAlive
}

func (c cell) hasManualClock() bool { return c.publisher == pinged || c.publisher == keptAlive }

// isValid leaves out the combinations that have no meaning, or no end.
func (c cell) isValid() bool {
	retriesRejections := c.path.receiver == source || c.path.receiver == forward || c.path.hook == "consumer"
	rejects := c.bad != "" || c.change == lowersGrant || c.change == raisesGrant
	isLive := c.path.receiver == subscribers || c.path.receiver == importers
	switch {
	case retriesRejections && rejects:
		return false
	case c.change == movesHook && c.path.receiver != stream && c.path.receiver != forward:
		return false
	case c.change == movesMapping && (c.deployed || c.path.hook != "publish" && c.path.receiver != stream):
		return false
	case c.change == movesMapping && c.path.receiver == forward:
		return false
	case c.deployed && c.runtime != module && c.runtime != script:
		return false
	case c.hasManualClock() && (!isLive || !c.isPatient() || c.deployed || c.change != ""):
		return false
	case c.usesMQTT() && rejects: // a rejection ends the connection of such a device
		return false
	case c.routed && (!isLive || c.path.hook == "publish" || c.deployed || c.neighbour == otherTenant):
		return false
	case c.routed && c.publisher != "" && c.publisher != closes:
		return false
	}
	return true
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func generate(seed uint64) cell {
	r := rand.New(rand.NewPCG(seed, 0))
	for {
		c := cell{
			runtime:   pick(r, compiledIn, process, module, script),
			path:      pick(r, paths...),
			burst:     pick(r, 1, 2, 50, 200, 257, 700),
			delay:     pick(r, 0, 0, time.Millisecond, 15*time.Millisecond),
			bad:       pick(r, "", "", fails, hangs),
			publisher: pick(r, "", "", closes, disconnects, reconnects, pinged, keptAlive),
			neighbour: pick(r, "", otherTenant, otherAccount, otherSubject),
			change: pick(r, "", movesHook, movesHook, movesMapping, movesMapping, lowersGrant, raisesGrant,
				lowersLimits, raisesLimits),
			late:     r.IntN(2) == 0,
			deployed: r.IntN(3) == 0,
		}
		c.badAt = r.IntN(c.burst)
		c.routed = r.IntN(2) == 0
		if c.isValid() {
			return c
		}
	}
}

func (c cell) String() string {
	type plain cell
	return fmt.Sprintf("%+v, %v each", plain(c), c.delay)
}
