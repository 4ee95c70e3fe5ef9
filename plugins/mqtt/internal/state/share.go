package state

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// shareChangedSubject announces the key of a shared subscription whose consumer was created, changed or deleted.
const shareChangedSubject = "$MQTT.share.changed"

// shareGroup is the members of a shared subscription that are connected to this server. The servers form a queue group
// on the delivery subject of one consumer. Each session that has the filter with QoS above 0, connected or not, has a
// record in the session stream, and the consumer lives as long as any of those.
//
// While the consumer exists, it alone delivers the messages with QoS above 0, also to the members with QoS 0. Otherwise
// those members get them through the core's queue group.
type shareGroup struct {
	account *account
	key     string
	config  *api.ConsumerConfig
	tag     uint32        // guarded by queue.mu
	members []*Session    // guarded by account.mu; replaced, never changed
	size    atomic.Int64  // len(members)
	next    atomic.Uint64 // the turn of the member that took the last message

	queue shareQueue

	// These are derived from the consumer. Its announcements and each sweep renew them.
	hasConsumer atomic.Bool
	window      atomic.Int64 // its max_ack_pending
	ackWait     atomic.Int64
	refreshing  semaphore // orders the lookups of hasConsumer

	mu struct {
		sync.Mutex
		offer    string // the queue that advertises the group to other domains, or ""
		closed   bool   // the last member has left
		denied   []deniedMessage
		settling bool // settleDenied is running

		selectiveAt time.Time // when announceSelective has subscribed, or zero
	}
}

// shareGroup returns nil if no member is connected to this server.
func (a *account) shareGroup(key string) *shareGroup {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.shares[key]
}

// SharesStored reports whether the session, and not the core, delivers the messages with QoS above 0 of one of its
// shared subscriptions. Any goroutine may call it.
func (s *Session) SharesStored(share, subject string) bool {
	g := s.account.shareGroup(shareKey(share, subject))
	return g != nil && g.hasConsumer.Load()
}

// lookUpConsumer updates hasConsumer, and returns the consumer's state or nil. It blocks.
func (g *shareGroup) lookUpConsumer() (*api.ConsumerInfo, error) {
	g.refreshing.acquire()
	defer g.refreshing.release()
	info, err := g.account.js.ConsumerInfo(messageStream, g.config.Durable)
	if info != nil {
		g.window.Store(int64(info.Config.MaxAckPending))
		g.ackWait.Store(int64(info.Config.AckWait))
	}
	if err == nil {
		g.hasConsumer.Store(info != nil)
		g.advertise(info != nil)
	}
	return info, err
}

// advertise starts or stops telling other JetStream domains that this one has a consumer and a connected member.
func (g *shareGroup) advertise(serves bool) {
	a, offer := g.account, ""
	g.mu.Lock()
	defer g.mu.Unlock()
	if domain := a.ackDomain.Load(); serves && !g.mu.closed && !a.manager.config.Standalone && domain != nil {
		offer = mqttcopy.Offer(g.config.Durable, *domain)
	}
	if offer == g.mu.offer {
		return
	}
	_, filter, _ := strings.Cut(g.key, "/")
	for _, name := range topic.Subjects(filter) { // these fail only if the account or the service is gone
		if g.mu.offer != "" {
			_ = a.service.Unsubscribe(a.name, mqttcopy.Shares+name, g.mu.offer)
		}
		if offer != "" {
			_ = a.service.SubscribeTagged(tagIgnored, a.name, mqttcopy.Shares+name, offer)
		}
	}
	g.mu.offer = offer
}

// close ends the subscriptions of a group whose last member has left, and returns the result of closeQueue.
func (g *shareGroup) close() (waiting []job) {
	g.mu.Lock()
	g.mu.closed = true
	g.mu.Unlock()
	g.advertise(false)
	_ = g.account.service.Unsubscribe(g.account.name, g.selectiveSubject(), "") // there may be no such subscription
	return g.closeQueue()
}

// refresh is lookUpConsumer for callers that leave a failure to the next sweep.
func (g *shareGroup) refresh() *api.ConsumerInfo {
	info, err := g.lookUpConsumer()
	if err != nil {
		g.account.manager.config.Log.Debugf("Unable to look up MQTT consumer %q: %v", g.config.Durable, err)
	}
	return info
}

// refreshShares makes up for lost announcements, and for windows that have not grown with their groups. It blocks.
func (a *account) refreshShares() {
	a.mu.Lock()
	groups := slices.Collect(maps.Values(a.mu.shares))
	a.mu.Unlock()
	for _, g := range groups {
		if info := g.refresh(); info != nil {
			_ = a.widenShare(g.key, info.Config) // the next sweep tries again
		}
	}
}

// announceShare makes every server look up the consumer of a shared subscription. It waits for this server's lookup.
func (a *account) announceShare(key string) {
	b := newBatch()
	b.publish(shareChangedSubject, []byte(key))
	a.requester.send(b)
	if g := a.shareGroup(key); g != nil {
		g.refresh()
	}
}

// ensureShareConsumer returns the state of a shared subscription's consumer, and creates it if it is missing.
func (a *account) ensureShareConsumer(key string) (*api.ConsumerInfo, error) {
	config := a.shareConfig(key)
	if info, err := a.js.ConsumerInfo(messageStream, config.Durable); info != nil || err != nil {
		return info, err
	}
	defer a.announceShare(key)
	return a.js.CreateConsumer(messageStream, config)
}

func (a *account) shareConfig(key string) *api.ConsumerConfig {
	name, filter, _ := strings.Cut(key, "/")
	id := hash(key, 16)
	config := a.durableConfig(mqttcopy.ShareConsumer+id, messagePrefix+filter, "$MQTT.share."+id)
	if parent, ok := topic.Parent(filter); ok {
		config.FilterSubjects = []string{config.FilterSubject, messagePrefix + parent}
		config.FilterSubject = ""
	}
	config.DeliverGroup = name
	return config
}

// registerShare records the session as a member, and creates the consumer if it is missing.
func (subs *subscriptions) registerShare(key string) error {
	if err := subs.storeMember(key); err != nil {
		return err
	}
	_, err := subs.session.account.ensureShareConsumer(key)
	return err
}

// leaveShare ends the session's membership, unless another connection has the session by now.
func (s *Session) leaveShare(key string) error {
	f, err := s.account.newFence(s.hash, s.seq.Load(), sessionStream)
	if err != nil {
		return err
	}
	return s.account.leaveShare(key, s.hash, f)
}

// leaveShare deletes the record of a member, and the consumer after the last one.
func (a *account) leaveShare(key, member string, f fence) error {
	prefix, config := a.memberPrefix(key), a.shareConfig(key)
	if err := a.purge(f, sessionStream, prefix+member); err != nil {
		return err
	}
	anyMember := api.MsgGetRequest{Seq: 1, NextFor: prefix + "*"}
	if m, err := a.js.Message(sessionStream, anyMember); m != nil || err != nil {
		return err
	}
	defer a.announceShare(key)
	if err := a.js.DeleteConsumer(messageStream, config.Durable); err != nil {
		return err
	}
	m, err := a.js.Message(sessionStream, anyMember)
	if m != nil { // a session has joined meanwhile
		_, err = a.js.EnsureConsumer(messageStream, config)
	}
	return err
}

// joinShare makes the session receive the stored messages of a shared subscription, or notes its higher QoS.
func (out *outbound) joinShare(key string, qos uint8) (err error) {
	a, config := out.session.account, new(api.ConsumerConfig)
	if qos > 0 {
		info, err := a.ensureShareConsumer(key)
		if err != nil {
			return err
		}
		config = info.Config
		if err := a.widenShare(key, config); err != nil {
			return err
		}
	}
	g, created, err := out.enterGroup(key, config)
	if created && err == nil {
		_, err = g.lookUpConsumer()
	}
	return err
}

// enterGroup adds the session to the members on this server, unless it is one.
func (out *outbound) enterGroup(key string, config *api.ConsumerConfig) (g *shareGroup, created bool, err error) {
	s := out.session
	a := s.account
	a.shareChange.acquire()
	defer a.shareChange.release()
	a.mu.Lock()
	g, existed := a.mu.shares[key]
	if !existed {
		g = &shareGroup{account: a, key: key, config: a.shareConfig(key), refreshing: make(semaphore, 1)}
		a.mu.shares[key] = g
	}
	a.mu.Unlock()
	s.mu.Lock()
	isMember := out.shares[key] == g
	put(&out.shares, key, g)
	if !isMember {
		put(&out.loads, g, new(memberLoad))
	}
	out.noteAckWait(config)
	s.mu.Unlock()
	if isMember {
		return g, false, nil
	}
	a.mu.Lock()
	g.members = append(slices.Clone(g.members), s)
	g.size.Add(1)
	a.mu.Unlock()
	if !existed {
		g.window.Store(int64(config.MaxAckPending))
		err = g.openQueue()
	}
	return g, !existed, err
}

// leaveGroup stops the session's deliveries of a shared subscription, and returns the unsent ones to the group. The
// last member on a server also returns the waiting messages. The consumer repeats messages in the order of their
// return, so a session that ends leaves all of that to suspendLocked, which returns the sent ones too.
func (out *outbound) leaveGroup(key string) {
	s := out.session
	a := s.account
	a.shareChange.acquire()
	defer a.shareChange.release()
	s.mu.Lock()
	g := out.shares[key]
	delete(out.shares, key)
	delete(out.loads, g)
	s.mu.Unlock()
	if g == nil {
		return
	}
	a.mu.Lock()
	g.members = slices.DeleteFunc(slices.Clone(g.members), func(member *Session) bool { return member == s })
	g.size.Add(-1)
	empty := len(g.members) == 0
	if empty {
		delete(a.mu.shares, key)
	}
	a.mu.Unlock()
	var waiting []job
	if empty {
		waiting = g.close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range waiting {
		if out.byOrigin[j.origin] == nil {
			j.shared = true
			out.byOrigin[j.origin] = j.outgoing
		}
	}
	if s.closed.Load() {
		return
	}
	out.returnSharedLocked(func(o *outgoing) bool { return o.origin.consumer == g.config.Durable && o.phase == queued })
	s.flushLocked()
}

// returnSharedLocked gives selected messages of shared subscriptions to other members. A QoS 2 message that is in the
// journal stays with the session.
func (out *outbound) returnSharedLocked(selects func(*outgoing) bool) {
	var list []*outgoing
	for _, o := range out.byOrigin {
		if o.shared && o.ack != "" && o.journal == 0 && selects(o) {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b *outgoing) int { return cmp.Compare(a.origin.seq, b.origin.seq) })
	for _, o := range list {
		out.returnLocked(o)
	}
}

// returnLocked ends a delivery that was not sent. If it belongs to a shared subscription, another member gets it.
func (out *outbound) returnLocked(o *outgoing) {
	if o.shared && o.ack != "" && o.journal == 0 {
		out.session.batchLocked().publish(o.ack, ackRetry)
		o.ack = ""
	}
	out.finishLocked(o)
}

// acknowledge responds to a consumer's delivery without waiting for a confirmation.
func (a *account) acknowledge(subject string, body []byte) {
	b := newBatch()
	b.publish(subject, body)
	a.requester.send(b)
}

// mayBeOfOtherDomain reports whether a delivery belongs to a shared subscription, and its message is not in the
// account's stream. It is then either acknowledged, or that of another JetStream domain. It blocks.
func (a *account) mayBeOfOtherDomain(info jsclient.Delivery) (bool, error) {
	if a.manager.config.Standalone || !bytes.HasPrefix(info.Consumer, []byte(mqttcopy.ShareConsumer)) {
		return false, nil
	}
	m, err := a.js.Message(messageStream, api.MsgGetRequest{Seq: info.StreamSeq})
	return m == nil || uint64(m.Time.UnixNano()) != info.StoredAt, err
}
