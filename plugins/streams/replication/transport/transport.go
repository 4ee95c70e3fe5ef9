package transport

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/wait"
)

// Subjects matches all subjects of the transport.
const Subjects = "$TRL.>"

const (
	tickInterval = 500 * time.Millisecond
	// After Discover, hellos are repeated at doubling intervals from firstHelloDelay up to helloInterval, and
	// further up to idleHelloInterval while all links are up.
	firstHelloDelay   = 4 * time.Millisecond
	helloInterval     = time.Second
	idleHelloInterval = 8 * time.Second
	// Packets are at most maxPacketSize, and within max_payload unless that is below minPacketSize.
	maxPacketSize = 128 << 10
	minPacketSize = 256
	// maxLinks bounds the servers of a domain, and with window what the inbox may hold.
	maxLinks = 1024
)

// Options describe a [Transport].
type Options struct {
	Broker  *broker.Broker
	Account string // the system account
	Name    string // of this server; unique in the domain
	Domain  string // servers of other domains are not seen
	// MaxPayload bounds the size of a packet; 0 is no bound.
	MaxPayload int
	Log        *slog.Logger
	// Connect, if set, replaces Broker and Account. The endpoint passes each packet that it receives to receive.
	Connect func(receive func(packet []byte)) (Endpoint, error)
	// Prefix, if set, replaces Domain: all subjects begin with it. It ends with a dot.
	Prefix string
}

// Transport is one server's end of all links. It implements consensus.Network, and is safe for concurrent use.
type Transport struct {
	name, prefix string
	session      uint64
	packetSize   int
	endpoint     Endpoint
	log          *slog.Logger
	calls        calls
	generations  atomic.Uint64
	discover     chan struct{}
	links        atomic.Pointer[map[string]*link] // by name; replaced, never modified

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  wait.Group

	// receiving orders the callbacks, so that no frame of a connection follows the report of its end.
	receiving   sync.Mutex
	bySession   map[uint64]*link
	duplicates  map[string]int // hellos of a second server with a name
	limitLogged bool           // since a link was last added
	onFrame     func(from string, frame []byte)
	onDown      func(server string)
	observers   []func(server string, up bool)
}

// New starts a transport, which begins to look for other servers.
func New(o Options) (*Transport, error) {
	if o.Name == "" || len(o.Name) > maxNameSize {
		return nil, fmt.Errorf("a server name must have 1 to %d bytes", maxNameSize)
	}
	domain := sha256.Sum256([]byte(o.Domain))
	t := &Transport{
		name: o.Name, prefix: cmp.Or(o.Prefix, fmt.Sprintf("$TRL.%x.", domain[:4])), session: rand.Uint64(),
		packetSize: max(min(cmp.Or(o.MaxPayload, maxPacketSize), maxPacketSize), minPacketSize),
		log:        cmp.Or(o.Log, slog.New(slog.DiscardHandler)), discover: make(chan struct{}, 1),
		bySession: make(map[uint64]*link), duplicates: make(map[string]int),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.links.Store(&map[string]*link{})
	t.calls.init(t)
	connect := o.Connect
	if connect == nil {
		connect = o.connectService
	}
	var err error
	t.endpoint, err = connect(t.handle)
	if err != nil {
		return nil, err
	}
	for _, subject := range []string{t.subject(t.session), t.prefix + "hello"} {
		err = errors.Join(err, t.endpoint.Subscribe(subject))
	}
	if err != nil {
		t.endpoint.Close()
		return nil, err
	}
	t.tasks.Go(t.keepAlive)
	t.tasks.Go(t.announce)
	return t, nil
}

// Close ends all links and calls, and waits for the handlers that are running.
func (t *Transport) Close() {
	t.receiving.Lock()
	t.cancel()
	t.receiving.Unlock()
	t.endpoint.Close()
	t.tasks.Wait()
}

// Name returns the name of this server.
func (t *Transport) Name() string { return t.name }

// Listen implements consensus.Network.
func (t *Transport) Listen(receive func(from string, frame []byte), down func(server string)) {
	t.receiving.Lock()
	defer t.receiving.Unlock()
	t.onFrame = receive
	t.onDown = down
}

// Send implements consensus.Network.
func (t *Transport) Send(to string, parts ...[]byte) { t.enqueue(to, channelConsensus, parts...) }

// Traffic implements consensus.Network.
func (t *Transport) Traffic(server string) (received, delivered uint64) {
	l := t.link(server)
	if l == nil {
		return 0, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totalReceived, l.totalAcked
}

func (t *Transport) enqueue(to string, c channel, parts ...[]byte) bool {
	l := t.link(to)
	return l != nil && l.enqueue(c, parts)
}

func (t *Transport) link(name string) *link { return (*t.links.Load())[name] }

// Observe calls changed whenever a link comes up or goes down. It must not block, or call Observe or Lost.
func (t *Transport) Observe(changed func(server string, up bool)) {
	t.receiving.Lock()
	defer t.receiving.Unlock()
	t.observers = append(t.observers, changed)
}

// Up reports whether a server is this one, or the link to it is up.
func (t *Transport) Up(server string) bool {
	l := t.link(server)
	return server == t.name || l != nil && l.isUp()
}

// Peers returns the sorted names of the other servers whose links are up.
func (t *Transport) Peers() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(*t.links.Load())), func(name string) bool { return !t.Up(name) })
}

// Discover looks for servers more often for a moment. It is called when a route or gateway has connected.
func (t *Transport) Discover() {
	select {
	case t.discover <- struct{}{}:
	default:
	}
}

// Lost resets the link to a server whose route has closed, which is faster than waiting for silence.
func (t *Transport) Lost(server string) {
	if l := t.link(server); l != nil {
		t.receiving.Lock()
		defer t.receiving.Unlock()
		l.reset("its route has closed")
	}
}

func (t *Transport) subject(session uint64) string { return fmt.Sprintf("%s%016x", t.prefix, session) }

func (t *Transport) keepAlive() {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			for _, l := range *t.links.Load() {
				l.tick()
				if l.downTicks() > maxDownTicks {
					t.expire(l)
				}
			}
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *Transport) announce() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	backoff := wait.Backoff{First: firstHelloDelay, Limit: idleHelloInterval}
	subject := []byte(t.prefix + "hello")
	for {
		select {
		case <-timer.C:
		case <-t.discover:
			backoff.Reset()
		case <-t.ctx.Done():
			return
		}
		_ = t.endpoint.Send([]broker.Outgoing{{Subject: subject, Body: t.appendHello(nil)}}) // hellos are repeated
		delay := backoff.Next()
		if !t.allUp() {
			delay = min(delay, helloInterval)
		}
		timer.Reset(delay)
	}
}

// allUp reports whether there are links, and all of them are up.
func (t *Transport) allUp() bool {
	links := *t.links.Load()
	for _, l := range links {
		if !l.isUp() {
			return false
		}
	}
	return len(links) > 0
}

func (t *Transport) appendHello(b []byte) []byte {
	p := packet{kind: kindHello, session: t.session, body: []byte(t.name)}
	return p.appendTo(b)
}

// handle receives a packet. It does not block, and leaves all sending to the links' goroutines.
func (t *Transport) handle(data []byte) {
	p, err := parsePacket(data)
	if err != nil || p.session == t.session { // an endpoint may echo hellos
		return
	}
	t.receiving.Lock()
	defer t.receiving.Unlock()
	switch l := t.bySession[p.session]; {
	case t.ctx.Err() != nil:
	case l == nil && p.kind == kindHello:
		t.meet(string(p.body), p.session)
	case l == nil:
	case l.refused.Load():
		l.noteHeard()
	case p.kind == kindData:
		l.receive(&p)
	case !l.isUp():
		l.ping()
	}
}

// duplicateHellos is how many hellos of a second server with the same name show that it is not merely a restart.
const duplicateHellos = 30

// meet starts the handshake with a server's new session. A session whose link is up keeps its name.
func (t *Transport) meet(name string, session uint64) {
	l := t.link(name)
	if name == t.name || l != nil && l.isUp() {
		t.duplicates[name]++
		if t.duplicates[name] == duplicateHellos {
			t.log.Error("Ignoring a second JetStream server with the same name", "server", name)
		}
		if l != nil {
			l.ping() // finds out whether anybody still listens for the old session
		}
		return
	}
	if l == nil {
		l = t.addLink(name)
	}
	if l == nil {
		return
	}
	delete(t.duplicates, name)
	l.refused.Store(false)
	l.mu.Lock()
	l.helloDue = true
	delete(t.bySession, l.session)
	l.subject = []byte(t.subject(session))
	l.session = session
	l.peerGeneration = 0
	l.silentTicks = 0
	t.bySession[session] = l
	l.mu.Unlock()
	l.reset("it has restarted")
}

// addLink returns nil at the limit, unless a link that has long been down can make room. The caller holds receiving.
func (t *Transport) addLink(name string) *link {
	if links := *t.links.Load(); len(links) >= maxLinks {
		oldest := slices.MaxFunc(slices.Collect(maps.Values(links)), func(a, b *link) int {
			return cmp.Compare(a.downTicks(), b.downTicks())
		})
		if oldest.downTicks() <= maxSilentTicks {
			if !t.limitLogged {
				t.log.Error("Ignoring a JetStream server: the domain has too many", "server", name, "limit", maxLinks)
			}
			t.limitLogged = true
			return nil
		}
		t.removeLink(oldest)
	}
	l := &link{transport: t, name: name, wake: make(chan struct{}, 1), removed: make(chan struct{})}
	links := maps.Clone(*t.links.Load())
	links[name] = l
	t.links.Store(&links)
	t.limitLogged = false
	t.tasks.Go(l.write)
	return l
}

// expire removes a link, unless its server has just returned.
func (t *Transport) expire(l *link) {
	t.receiving.Lock()
	defer t.receiving.Unlock()
	if t.link(l.name) == l && l.downTicks() > maxDownTicks {
		t.removeLink(l)
	}
}

// removeLink forgets a link that is down. A later hello of its server begins a new one. The caller holds receiving.
func (t *Transport) removeLink(l *link) {
	links := maps.Clone(*t.links.Load())
	delete(links, l.name)
	t.links.Store(&links)
	l.mu.Lock()
	delete(t.bySession, l.session)
	l.mu.Unlock()
	delete(t.duplicates, l.name)
	close(l.removed)
}

// linkUp and linkDown are called with receiving held.
func (t *Transport) linkUp(server string, dropped bool) {
	t.log.Debug("Replication link is up", "server", server)
	if dropped && t.onDown != nil {
		t.onDown(server)
	}
	for _, changed := range t.observers {
		changed(server, true)
	}
	t.Discover() // the path to this server may lead to others
}

func (t *Transport) linkDown(server, reason string) {
	t.log.Debug("Replication link is down", "server", server, "reason", reason)
	t.calls.fail(server)
	if t.onDown != nil {
		t.onDown(server)
	}
	for _, changed := range t.observers {
		changed(server, false)
	}
	t.Discover()
}
