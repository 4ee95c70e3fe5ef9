package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/mqtt/topic"
)

// shareGroup is the members of a shared subscription that are connected to this server. The servers form a queue group
// on the delivery subject of one consumer. Each session that has the filter, connected or not, has an empty record in
// the session stream, and the consumer lives as long as any of those.
type shareGroup struct {
	account *account
	key     string
	config  *consumerConfig
	tag     uint32
	members []*Session // guarded by account.mu; replaced, never changed
	next    int        // belongs to the account's goroutine
}

func (a *account) shareConfig(key string) *consumerConfig {
	name, filter, _ := strings.Cut(key, "/")
	id := hash(key, 16)
	config := a.durableConfig("$MQTT_share_"+id, messagePrefix+filter, "$MQTT.share."+id)
	if parent, ok := topic.Parent(filter); ok {
		config.Filter, config.Filters = "", []string{config.Filter, messagePrefix + parent}
	}
	config.DeliverGroup = name
	return config
}

func (a *account) memberPrefix(key string) string { return a.sessions + "share." + hash(key, 16) + "." }

// registerShare records a session as a member, and creates the consumer if it is missing.
func (a *account) registerShare(key, member string) (*consumerInfo, error) {
	if err := a.api.roundTrip("MS", a.memberPrefix(key)+member, nil, nil, nil); err != nil {
		return nil, err
	}
	return a.ensureConsumer(messageStream, a.shareConfig(key))
}

// leaveShare deletes the record of a member, and the consumer after the last one.
func (a *account) leaveShare(key, member string) error {
	prefix, config := a.memberPrefix(key), a.shareConfig(key)
	if err := a.purge(sessionStream, prefix+member); err != nil {
		return err
	}
	anyMember := messageQuery{Seq: 1, Next: prefix + "*"}
	if m, err := a.loadMessage(sessionStream, anyMember); m != nil || err != nil {
		return err
	}
	if err := a.deleteConsumer(messageStream, config.Durable); err != nil {
		return err
	}
	m, err := a.loadMessage(sessionStream, anyMember)
	if m != nil { // a session has joined meanwhile
		_, err = a.ensureConsumer(messageStream, config)
	}
	return err
}

// joinShare makes the session receive messages of a shared subscription.
func (s *Session) joinShare(key string) error {
	a := s.account
	info, err := a.ensureConsumer(messageStream, a.shareConfig(key))
	if err != nil {
		return err
	}
	a.shareChange.acquire()
	defer a.shareChange.release()
	a.mu.Lock()
	g, existed := a.mu.shares[key]
	if !existed {
		g = &shareGroup{account: a, key: key, config: a.shareConfig(key)}
		a.mu.shares[key] = g
	}
	a.mu.Unlock()
	s.mu.Lock()
	put(&s.outboundLocked().shares, key, g)
	s.out.noteAckWait(&info.Config)
	s.mu.Unlock()
	a.mu.Lock()
	g.members = append(slices.Clone(g.members), s)
	a.mu.Unlock()
	if !existed {
		g.tag, err = a.listen(g.config.DeliverSubject, g.config.DeliverGroup, g)
	}
	return err
}

// leaveGroup stops the session's deliveries of a shared subscription, and returns the unsent ones to the group.
func (s *Session) leaveGroup(key string) {
	a := s.account
	a.shareChange.acquire()
	defer a.shareChange.release()
	s.mu.Lock()
	g := s.outboundLocked().shares[key]
	delete(s.out.shares, key)
	s.mu.Unlock()
	if g == nil {
		return
	}
	a.mu.Lock()
	g.members = slices.DeleteFunc(slices.Clone(g.members), func(member *Session) bool { return member == s })
	empty := len(g.members) == 0
	if empty {
		delete(a.mu.shares, key)
	}
	a.mu.Unlock()
	if empty {
		a.unlisten(g.tag, g.config.DeliverSubject, g.config.DeliverGroup)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.returnSharedLocked(func(o *outgoing) bool { return o.origin.consumer == g.config.Durable && o.phase == queued })
	s.flushLocked()
}

// returnSharedLocked gives selected messages of shared subscriptions to other members. A QoS 2 message that is in the
// journal stays with the session.
func (s *Session) returnSharedLocked(selects func(*outgoing) bool) {
	var list []*outgoing
	for _, o := range s.out.byOrigin {
		if o.shared && o.ack != "" && o.journal == 0 && selects(o) {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b *outgoing) int { return cmp.Compare(a.origin.seq, b.origin.seq) })
	for _, o := range list {
		s.batchLocked().publish(o.ack, ackRetry)
		o.ack = ""
		s.finishLocked(o)
	}
}

// receive gives a message to the next member with room in its window, or else to the next member.
func (g *shareGroup) receive(m *broker.Message) {
	o, _ := newOutgoing(g.config.Durable, m)
	if o == nil {
		return
	}
	a := g.account
	a.mu.Lock()
	members := g.members
	a.mu.Unlock()
	name, filter, _ := strings.Cut(g.key, "/")
	hidden, permitted := topic.Hides(filter, subject.View(o.Subject)), len(members) == 0
	for i := 0; i < 2*len(members) && !hidden; i++ {
		g.next++
		if s := members[g.next%len(members)]; s.permits(filter, name, o.Subject) {
			if permitted = true; s.offerShared(g, o, i >= len(members)) {
				return
			}
		}
	}
	b := newBatch()
	if permitted && !hidden { // the members are leaving
		b.publish(o.ack, []byte(`-NAK {"delay":50000000}`))
	} else {
		b.publish(o.ack, ackDone)
	}
	a.api.send(b)
}

// offerShared reports whether the session takes a message. Unless force is set, it needs room in its window.
func (s *Session) offerShared(g *shareGroup, o *outgoing, force bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	out, options := s.out, s.record.Shares[g.key]
	if out.byOrigin[o.origin] != nil {
		return true
	}
	if !s.activeLocked() || out.shares[g.key] != g || options.QoS == 0 ||
		!force && out.admitted+len(out.queue) >= s.window() {
		return false
	}
	o.shared, o.QoS = true, min(o.QoS, options.QoS)
	if o.Retain = o.Retain && options.RetainAsPublished && s.level >= 5; options.ID != 0 && s.level >= 5 {
		o.SubscriptionIDs = []uint32{options.ID}
	}
	s.acceptLocked(o)
	s.markDirtyLocked()
	return true
}
