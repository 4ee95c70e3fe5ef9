package delivery_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestServerDeliversLikeANaiveRouter(t *testing.T) {
	t.Parallel()
	forEachSeed(t, func(m *model) {
		cacheMemory := pick(m, 1, 4<<10, delivery.DefaultCacheMemory, delivery.DefaultCacheMemory)
		m.servers = []*server{newServerWithCache(m.t, "s", int64(cacheMemory), m.definitions()...)}
		m.hubs = m.servers
	})
}

func TestRoutesGatewaysAndLeafNodesDeliverLikeOneNaiveRouter(t *testing.T) {
	t.Parallel()
	forEachSeed(t, func(m *model) {
		var clusters [][]*server
		for _, name := range []string{"east", "west", "north"}[:1+m.IntN(3)] {
			clusters = append(clusters, m.cluster(name, 1+m.IntN(3), m.definitions()...))
		}
		if len(clusters) > 1 {
			gateways(clusters...)
		}
		m.hubs = m.servers
		for _, name := range []string{"shop", "ship"}[:m.IntN(3)] {
			hub := pick(m, clusters...)
			for _, spoke := range m.cluster(name, 1+m.IntN(2)) {
				leafNode(spoke, pick(m, hub...), nil)
			}
		}
	})
}

// model applies random operations to servers and to the naive router, and compares what each user receives.
type model struct {
	*rand.Rand
	network
	naiveRouter
	hubs    []*server // those that have the rules; the others are leaf nodes with only the account A
	users   []*user
	numbers int
	journal []string
	// deployed makes the deliver transform that of a tenant, so that messages pass its backlog.
	deployed bool
}

func forEachSeed(t *testing.T, build func(*model)) {
	for seed := range testsize.Pick[uint64](100, 5000) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &model{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, deployed: seed%4 == 0}
				defer func() {
					if t.Failed() {
						t.Log("the operations were:\n" + strings.Join(m.journal, "\n"))
					}
				}()
				m.drawRules()
				build(m)
				for _, s := range m.servers {
					s.SetMinCrowd(int(seed % 3)) // 0 is the default
				}
				m.run()
			})
		})
	}
}

func pick[T any](m *model, choices ...T) T { return choices[m.IntN(len(choices))] }

func (m *model) oneIn(n int) bool { return m.IntN(n) == 0 }
func (m *model) isAlone() bool    { return len(m.servers) == 1 }

func (m *model) note(format string, args ...any) {
	m.journal = append(m.journal, fmt.Sprintf(format, args...))
}

func (m *model) next() int {
	m.numbers++
	return m.numbers
}

func (m *model) drawRules() {
	m.rules = rules{
		chained: m.oneIn(2), cachedRename: m.oneIn(2), blocking: m.oneIn(4),
		transformed: make(map[transform.Hooks]string),
	}
	for _, name := range accountNames {
		if m.oneIn(2) {
			m.mapping = append(m.mapping, name)
		}
		for _, other := range accountNames {
			if other != name && m.oneIn(2) {
				m.streams = append(m.streams, pair{name, other})
			}
			if other > name && !m.oneIn(3) {
				m.services = append(m.services, pair{name, other})
			}
		}
	}
	hooks := []transform.Hooks{transform.OnPublish, transform.OnExport, transform.OnImport, transform.OnDeliver}
	for _, hook := range hooks[:pick(m, 0, 1, 4, 4)] {
		m.transformed[hook] = pick(m, "A", "A", "B", "")
	}
	m.note("rules %+v", m.rules)
}

func (m *model) run() {
	for _, s := range m.hubs {
		m.setStagesOf(s)
	}
	for range 4 + 2*len(m.servers) {
		m.connect()
	}
	for range 2 + m.IntN(24) {
		m.subscribe()
	}
	for range 40 {
		m.settle()
		switch n := m.IntN(20); {
		case n < 4:
			m.subscribe()
		case n < 6:
			m.unsubscribe()
		case n == 6:
			m.disconnect()
			m.connect()
		case n == 7:
			m.reload()
		default:
			m.publish(pick(m, m.users...))
		}
	}
}

func (m *model) setStagesOf(s *server) {
	stages := m.stages()
	for i, stage := range stages {
		if m.deployed && stage.Hook == transform.OnDeliver {
			stages[i].Transformer = tenants{stage.Transformer, s, m.transformed[transform.OnDeliver]}
		}
	}
	s.setStages(stages...)
}

func (m *model) connect() {
	s := pick(m, m.servers...)
	u := &user{account: pick(m, "A", "A", "B", "C"), behindLeaf: !slices.Contains(m.hubs, s)}
	if u.behindLeaf {
		u.account = "A"
	}
	if m.oneIn(5) {
		u.client = s.addService(u.account)
	} else {
		u.client = s.connect(u.account)
		m.drawOptions(u)
	}
	u.subscribe(u.inbox() + "> inbox")
	m.users = append(m.users, u)
	m.note("%s connects to %s: %+v", u.name, u.account, []any{u.permissions, u.noEcho, u.noHeaders, u.acks})
}

func (u *user) inbox() string { return "_INBOX." + u.name + "." }

func (m *model) drawOptions(u *user) {
	u.noEcho = m.oneIn(4)
	u.noHeaders = m.oneIn(4)
	u.acks = m.oneIn(3)
	if m.oneIn(3) {
		u.permissions = denying(m.drawPattern(), m.drawPattern())
		u.restrict(u.permissions)
	}
	u.source().SetEcho(!u.noEcho)
	u.target.SetHeaders(!u.noHeaders)
	u.publisher.SetModes(u.acks, false)
}

func (m *model) drawPattern() string {
	space := pick(m, "a", "a", "a", "b", "b", "old", "fromA", "fromB", "fromC", "toB", "svcB", "svcC", "*")
	if space == "*" {
		return "*." + pick(m, lastTokens...)
	}
	return space + "." + pick(m, "x", "y", "z", "*", "*", ">")
}

func (m *model) subscribe() {
	u := pick(m, m.users...)
	sub := &naiveSubscription{user: u, subject: m.drawPattern(), queue: pick(m, "", "", "q", "r")}
	// Users share sids, as real clients do, and so share frames.
	for n := 1; sub.sid == "" || u.subs[sub.sid] != nil; n++ {
		sub.sid = fmt.Sprint(n)
	}
	if !m.isAlone() && u.permissions.Subscribe.Deny != nil {
		sub.queue = "" // a server that chooses a member elsewhere does not know its permissions
	}
	u.subscribe(sub.subject + " " + sub.queue + " " + sub.sid)
	// The naive router cannot tell which of several paths uses up a limit, nor what a backlog holds.
	if m.isAlone() && !m.deployed && !u.isService() && sub.subject[0] != '*' && m.oneIn(4) {
		sub.limit = 1 + m.IntN(6)
		u.subs[sub.sid].SetLimit(int64(sub.limit))
	}
	m.subs = append(m.subs, sub)
	m.note("%s subscribes to %s %s as %s, limit %d", u.name, sub.subject, sub.queue, sub.sid, sub.limit)
}

func (m *model) unsubscribe() {
	if len(m.subs) == 0 {
		return
	}
	sub := pick(m, m.subs...)
	sub.user.unsubscribe(sub.sid)
	m.subs = slices.DeleteFunc(m.subs, func(other *naiveSubscription) bool { return other == sub })
	m.note("%s unsubscribes %s", sub.user.name, sub.sid)
}

func (m *model) disconnect() {
	u := pick(m, m.users...)
	u.close()
	m.users = slices.DeleteFunc(m.users, func(other *user) bool { return other == u })
	m.subs = slices.DeleteFunc(m.subs, func(sub *naiveSubscription) bool { return sub.user == u })
	m.note("%s disconnects", u.name)
}

func (m *model) reload() {
	m.drawRules()
	for _, s := range m.hubs {
		s.define(m.definitions()...)
		m.setStagesOf(s)
		relinked := s.RefreshAccounts()
		var subs []*delivery.Subscription
		for _, u := range m.users {
			subs = slices.AppendSeq(subs, maps.Values(u.subs))
		}
		for _, l := range s.links {
			subs = slices.AppendSeq(subs, maps.Values(l.subs))
		}
		for _, sub := range subs {
			if relinked[sub.Account()] {
				sub.UpdateShadows()
			}
		}
	}
}

func (m *model) drawBatch(from *user) (batch []message) {
	spaces := []string{"a", "a", "a", "toB", "toC", "b", "b", "old"}
	if from.behindLeaf {
		spaces = spaces[:5] // its own server would deliver the others before the hub has changed them
	}
	var subject string
	for range pick(m, 1, 3, 8, 8, 20) {
		if subject == "" || m.oneIn(3) {
			subject = pick(m, spaces...) + "." + pick(m, lastTokens...)
		}
		number := m.next()
		next := message{subject: subject, body: fmt.Sprint(number, "/")}
		if m.oneIn(50) {
			next.body += strings.Repeat("-", pick(m, 100, 2000, 20_000, 70_000))
		}
		if m.oneIn(3) {
			next.reply = fmt.Sprint(from.inbox(), number)
		}
		if m.oneIn(3) {
			next.header = headerBlock(fmt.Sprint("Number: ", number))
		}
		batch = append(batch, next)
	}
	return batch
}

// receipt is a message that a user has received.
type receipt struct {
	user *user
	message
}

func (m *model) publish(from *user) {
	batch := m.drawBatch(from)
	m.note("%s publishes %.30q", from.name, batch)
	from.publish(batch...)
	m.settle()
	unexplained, requests := m.collect(from)
	var outcomes []string
	for _, published := range batch {
		outcomes = append(outcomes, m.explain(from, published, unexplained)...)
	}
	for r := range unexplained {
		m.t.Fatalf("%s must not receive %q with header %q", r.user.name, r.message, r.header)
	}
	m.compareOutcomes(from, outcomes)
	m.compareCounts()
	if len(requests) > 0 {
		m.respond(from, pick(m, requests...))
	}
}

// collect takes what all users have received, and checks the order for each subscription. It also returns the
// requests that can be answered.
func (m *model) collect(from *user) (receipts map[receipt]bool, requests []receipt) {
	receipts = make(map[receipt]bool)
	for _, u := range m.users {
		last := make(map[string]int)
		for _, got := range u.received() {
			path := got.sid
			if !m.isAlone() {
				path += got.subject // the paths of two subjects can differ
			}
			if numberOf(got.body) < last[path] {
				m.t.Fatalf("%s received %q after message %d", u.name, got, last[path])
			}
			last[path] = numberOf(got.body)
			if got.reply != "" && !strings.HasPrefix(got.subject, "from") {
				requests = append(requests, receipt{u, got})
			}
			r := receipt{u, m.withoutMadeUpParts(from, got)}
			if receipts[r] {
				m.t.Fatalf("%s received %q twice", u.name, got)
			}
			receipts[r] = true
		}
	}
	return receipts, requests
}

// withoutMadeUpParts replaces the reply subject and the header that a service import has given to a message.
func (m *model) withoutMadeUpParts(from *user, got message) message {
	if strings.HasPrefix(got.reply, "_R_.") {
		got.reply = importedReply
	}
	if info := got.field("Nats-Request-Info"); info != "" {
		if !strings.Contains(info, `"acc":"`+from.account+`"`) {
			m.t.Fatalf("the request %q of account %s is described as %s", got, from.account, info)
		}
		got.header = "imported"
	}
	return got
}

// explain removes the receipts that the naive router expects for a publish, and returns the error for its sender.
func (m *model) explain(from *user, published message, receipts map[receipt]bool) (outcomes []string) {
	outputs, refusal := m.admit(from, published)
	if refusal != "" {
		return []string{refusal}
	}
	hasReceiver := false
	for _, output := range outputs {
		for _, o := range m.route(from, from.account, output) {
			hasReceiver = true
			if !o.fulfil(receipts) {
				m.t.Fatalf("%q did not reach %s of %s as %q, or another of %d members",
					published, o[0].sub.sid, o[0].sub.user.name, o[0].messages, len(o))
			}
		}
	}
	if from.acks {
		outcomes = append(outcomes, "ok")
	}
	if !hasReceiver && len(outputs) > 0 && published.reply != "" {
		outcomes = append(outcomes, "no responders "+published.reply)
	}
	return outcomes
}

// fits reports whether the subscription's limit has room for all messages.
func (o offer) fits() bool { return o.sub.limit == 0 || len(o.messages) <= o.sub.limit-o.sub.delivered }

// fulfil removes the receipts of one offer, and reports whether there is such an offer. An offer that does not fit
// counts only if none does.
func (o obligation) fulfil(receipts map[receipt]bool) bool {
	mayBeDropped, anyFits := false, slices.ContainsFunc(o, offer.fits)
	for _, offered := range o {
		if anyFits && !offered.fits() {
			continue
		}
		sub, messages := offered.sub, offered.messages
		if sub.limit > 0 {
			messages = messages[:min(len(messages), sub.limit-sub.delivered)]
		}
		mayBeDropped = mayBeDropped || len(messages) == 0
		isMissing := func(m message) bool { return !receipts[receipt{sub.user, m}] }
		if len(messages) == 0 || slices.ContainsFunc(messages, isMissing) {
			continue
		}
		for _, m := range messages {
			delete(receipts, receipt{sub.user, m})
		}
		sub.delivered += len(messages)
		return true
	}
	return mayBeDropped || o.fulfilBehindLeaf(receipts)
}

// fulfilBehindLeaf is fulfil for a message that the hub has split. A leaf node chooses a member for each part.
func (o obligation) fulfilBehindLeaf(receipts map[receipt]bool) bool {
	members := slices.DeleteFunc(slices.Clone(o), func(member offer) bool { return !member.sub.user.behindLeaf })
	if len(members) == 0 {
		return false
	}
	for part := range members[0].messages {
		receiptOf := func(member offer) receipt { return receipt{member.sub.user, member.messages[part]} }
		i := slices.IndexFunc(members, func(member offer) bool { return receipts[receiptOf(member)] })
		if i < 0 {
			return false
		}
		delete(receipts, receiptOf(members[i]))
		members[i].sub.delivered++
	}
	return true
}

func (m *model) compareOutcomes(from *user, want []string) {
	got := from.outcomes.take()
	// Whether a request has a receiver is decided before egress transforms, and by what other servers have announced.
	if !m.isAlone() || len(m.transformed) > 1 {
		isNoResponders := func(outcome string) bool { return strings.HasPrefix(outcome, "no responders") }
		got = slices.DeleteFunc(got, isNoResponders)
		want = slices.DeleteFunc(want, isNoResponders)
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("%s was told %q, want %q", from.name, got, want)
	}
}

func (m *model) compareCounts() {
	for _, sub := range m.subs {
		live := sub.user.subs[sub.sid]
		if (live == nil) != sub.expired() {
			m.t.Fatalf("%s of %s has ended: %v, after %d messages", sub.sid, sub.user.name, live == nil, sub.delivered)
		}
		if live != nil && live.Delivered() != int64(sub.delivered) {
			m.t.Fatalf("%s of %s counts %d messages, want %d", sub.sid, sub.user.name, live.Delivered(), sub.delivered)
		}
	}
	m.subs = slices.DeleteFunc(m.subs, (*naiveSubscription).expired)
}

// respond checks that the response to a request reaches its requester, and no other user.
func (m *model) respond(requester *user, request receipt) {
	if request.user == requester && requester.noEcho {
		return
	}
	m.note("%s responds to %q", request.user.name, request.message)
	request.user.publish(message{subject: request.reply, body: "response"})
	request.user.outcomes.take()
	m.settle()
	requester.expect(fmt.Sprint("inbox ", requester.inbox(), numberOf(request.body), " response"))
	for _, u := range m.users {
		u.expect()
	}
}
