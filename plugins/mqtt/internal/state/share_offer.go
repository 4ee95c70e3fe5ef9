package state

import (
	"bytes"
	"math"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// No member may hold the whole window of a shared subscription's consumer, or one that hangs would stop the others. So
// that window has max_ack_pending for each member and once more, and a member takes no more than its own part. The
// spare part is for the members that a server cannot count: those with QoS 0, and those that join later or elsewhere.

const (
	// maxShareWindow bounds the window of the consumer, and so the messages that wait on a server.
	maxShareWindow = math.MaxUint16
	// maxQoS0Backlog is the queued output, in bytes, above which a member with QoS 0 gets no stored messages.
	maxQoS0Backlog = 1 << 20
)

// memberLoad is the unfinished messages that a session has of one shared subscription. Session.mu guards it.
type memberLoad struct{ messages, bytes int }

// widenShare raises the window of a shared subscription's consumer to what its members need, also in config. It blocks.
// If JetStream refuses that, for example at a limit of the account, the members divide the window that there is.
func (a *account) widenShare(key string, config *api.ConsumerConfig) error {
	if config.MaxAckPending <= 0 || config.MaxAckPending >= maxShareWindow {
		return nil
	}
	var members api.StreamInfoResponse
	request := api.StreamInfoRequest{SubjectsFilter: a.memberPrefix(key) + "*"}
	if err := a.js.Call(jsclient.StreamInfo, sessionStream, request, &members); err != nil {
		return err
	}
	wider := *config
	parts := len(members.State.Subjects) + 1
	wider.MaxAckPending = min(parts*a.manager.settings.Load().MaxAckPending, maxShareWindow)
	if wider.MaxAckPending <= config.MaxAckPending {
		return nil
	}
	if _, err := a.js.CreateConsumer(messageStream, &wider); err != nil {
		a.manager.config.Log.Debugf("Unable to raise max_ack_pending of MQTT consumer %q: %v", config.Durable, err)
		return nil
	}
	*config = wider
	a.announceShare(key)
	return nil
}

// receive gives a message of the consumer to a member, or lets it wait for one.
func (g *shareGroup) receive(m *broker.Message) {
	o, info := newOutgoing(g.config.Durable, m)
	if o == nil {
		return
	}
	o.origin.storedAt = info.StoredAt
	_, filter, _ := strings.Cut(g.key, "/")
	j := job{outgoing: o, deliveries: info.Deliveries}
	switch name := subject.View(o.Subject); {
	case name == mqttcopy.Withheld: // a leaf node connection may not carry it
		g.dropJob(j)
	case !topic.Matches(filter, name) || mqttcopy.ServedElsewhere(o.Header, g.config.Durable):
		g.account.acknowledge(o.ack, ackDone)
	case info.Deliveries > 1 && g.isJournaled(o.origin):
		g.account.acknowledge(o.ack, ackDone)
	default:
		g.place(j)
	}
}

// offer gives a message to the next member with room in its window, or else to the next one that has less than its
// part. It also settles a message that no member on this server may receive. It reports false if the message must wait.
// account.flushDirty must follow.
func (g *shareGroup) offer(j job) bool {
	name, filter, _ := strings.Cut(g.key, "/")
	members := g.localMembers()
	permitted := len(members) == 0
	last := g.next.Load()
	for i := range 2 * len(members) {
		turn := last + 1 + uint64(i)
		s := members[turn%uint64(len(members))]
		if !s.conn.MayReceive(filter, name, j.Subject) || j.isWithheldFrom(s) {
			continue
		}
		permitted = true
		taken := s.out.offerShared(g, j.outgoing, i >= len(members))
		if taken {
			g.next.Store(turn)
			return true
		}
	}
	switch {
	case permitted: // the members are leaving or busy
		return false
	case j.withheldFrom != nil && g.account.manager.core.Transforms().DeliverReadsSubscriber():
		g.dropJob(j)
	case j.withheldFrom != nil: // the transforms withhold it from the members on other servers too
		g.account.acknowledge(j.ack, ackDone)
	default:
		g.noteDenied(deniedMessage{bytes.Clone(j.Subject), j.ack, j.deliveries})
	}
	return true
}

func (g *shareGroup) localMembers() []*Session {
	a := g.account
	a.mu.Lock()
	defer a.mu.Unlock()
	return g.members
}

// hasRoom reports whether any member on this server takes another message.
func (g *shareGroup) hasRoom() bool {
	for _, s := range g.localMembers() {
		s.mu.Lock()
		takes := s.out.takesFromLocked(g)
		s.mu.Unlock()
		if takes {
			return true
		}
	}
	return false
}

// takesFromLocked reports whether the session is a member that has less than its part of a group's messages.
func (out *outbound) takesFromLocked(g *shareGroup) bool {
	s, load := out.session, out.loads[g]
	options, subscribed := s.record.Shares[g.key]
	if !s.activeLocked() || !subscribed || load == nil {
		return false
	}
	part := out.window()
	if window := g.window.Load(); window > 0 {
		part = min(part, int(max(window/(g.size.Load()+1), 1)))
	}
	if load.messages >= part || load.bytes > out.windowBytes() {
		return false
	}
	if options.QoS == 0 { // no acknowledgements pace this member
		_, backlog := s.conn.Target().Outbox().Stats()
		return backlog <= maxQoS0Backlog
	}
	return true
}

// offerShared reports whether the session takes a message. Unless mayQueue is set, it needs room in its window, which
// its other subscriptions use too.
func (out *outbound) offerShared(g *shareGroup, o *outgoing, mayQueue bool) bool {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if out.byOrigin[o.origin] != nil {
		return true
	}
	if !out.takesFromLocked(g) || !mayQueue && out.admitted+len(out.queue) >= out.window() {
		return false
	}
	options := s.record.Shares[g.key]
	o.shared = true
	o.QoS = min(o.QoS, options.QoS)
	o.Retain = o.Retain && options.RetainAsPublished && s.level >= 5
	if options.ID != 0 && s.level >= 5 {
		o.SubscriptionIDs = []uint32{options.ID}
	}
	o.load = out.loads[g]
	o.load.messages++
	o.load.bytes += o.size
	out.trackLocked(o)
	out.enqueueLocked(o)
	s.markDirtyLocked()
	return true
}

// wakeSharesLocked asks for the waiting messages of the groups for which the session has room.
func (out *outbound) wakeSharesLocked() {
	for g := range out.loads {
		if g.queue.state().isBehind() && out.takesFromLocked(g) {
			g.wake()
		}
	}
}
