package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	permissions "github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// A message that no member on this server may receive waits in the consumer while any other member may, connected or
// not. So the record of a member has its deny list. Its allow list covers the whole filter.

const (
	// shareRetryDelay is the pause before a message that found no member is offered again. It grows with each attempt.
	shareRetryDelay    = 50 * time.Millisecond
	maxShareRetryDelay = time.Second
	// minShareAttempts gives the members with QoS 0 on other servers, which have no record, their chance.
	minShareAttempts = 10
)

// memberRecord is the body of a member's record. An empty body denies nothing.
type memberRecord struct {
	Deny []string `json:"deny"`
}

// deniedMessage is a delivery of a shared subscription's consumer that no member on this server may receive.
type deniedMessage struct {
	subject    []byte
	ack        string
	deliveries uint64
}

func (a *account) memberPrefix(key string) string { return a.sessions + "share." + hash(key, 16) + "." }

// storeMember writes the record that makes the session a member of a shared subscription.
func (subs *subscriptions) storeMember(key string) (err error) {
	s := subs.session
	var body []byte
	if _, _, rules, _ := s.conn.Grant(); rules != nil && len(rules.Subscribe.Deny) > 0 {
		body, err = json.Marshal(memberRecord{rules.Subscribe.Deny})
		if err != nil {
			return err
		}
	}
	return s.account.store(s.account.memberPrefix(key)+s.hash, nil, body)
}

// storeMembers writes the session's member records again. The caller holds s.changing.
func (subs *subscriptions) storeMembers() (err error) {
	s := subs.session
	current := s.conn.Permissions()
	for key, options := range s.record.Shares {
		if options.QoS > 0 {
			err = cmp.Or(err, subs.storeMember(key))
		}
	}
	if err == nil {
		subs.memberPermissions.Store(current)
	}
	return err
}

// membersOutdated reports whether the client's permissions have changed since its member records were written.
func (subs *subscriptions) membersOutdated() bool {
	return subs.memberPermissions.Load() != subs.session.conn.Permissions()
}

// refreshMembers is storeMembers for any goroutine. A failure is repaired by the next call.
func (subs *subscriptions) refreshMembers() {
	s := subs.session
	s.changing.acquire()
	defer s.changing.release()
	if !s.closed.Load() && subs.membersOutdated() {
		_ = subs.storeMembers()
	}
}

// retryLater returns the acknowledgement that makes a consumer offer a message again.
func retryLater(deliveries uint64) []byte {
	delay := min(time.Duration(min(deliveries, 1000))*shareRetryDelay, maxShareRetryDelay)
	return fmt.Appendf(nil, `-NAK {"delay":%d}`, delay)
}

// noteDenied hands a message to settleDenied.
func (g *shareGroup) noteDenied(m deniedMessage) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.denied = append(g.mu.denied, m)
	if !g.mu.settling {
		g.mu.settling = true
		go g.settleDenied()
	}
}

// settleDenied returns each denied message to the consumer if some member may receive it, and drops the others.
func (g *shareGroup) settleDenied() {
	a := g.account
	queue, _, _ := strings.Cut(g.key, "/")
	for {
		g.mu.Lock()
		list := g.mu.denied
		g.mu.denied = nil
		g.mu.settling = len(list) > 0
		g.mu.Unlock()
		if len(list) == 0 {
			return
		}
		members, err := g.memberPermissions()
		b := newBatch()
		for _, m := range list {
			permits := func(p *permissions.Permissions) bool { return !session.DeliveryDenied(p, m.subject, queue) }
			switch {
			case err != nil || slices.ContainsFunc(members, permits):
				b.publish(m.ack, retryLater(m.deliveries))
			case !a.manager.config.Standalone && m.deliveries < minShareAttempts:
				g.announceSelective() // the attempts outlast its notice
				b.publish(m.ack, retryLater(m.deliveries))
			default:
				g.drop(b, m.ack, m.deliveries)
			}
		}
		a.requester.send(b)
	}
}

// memberPermissions returns the permissions of the members, at least up to the first that denies nothing. It blocks.
func (g *shareGroup) memberPermissions() (list []*permissions.Permissions, err error) {
	a := g.account
	a.mu.Lock()
	members := g.members
	a.mu.Unlock()
	prefix, connected := a.memberPrefix(g.key), make(map[string]bool)
	for _, s := range members {
		list = append(list, s.conn.Permissions())
		connected[prefix+s.hash] = true
		if s.subs.membersOutdated() {
			go s.subs.refreshMembers()
		}
	}
	err = a.js.Walk(sessionStream, prefix+"*", 0, func(m *api.StoredMsg) bool {
		if connected[m.Subject] {
			return true
		}
		var r memberRecord
		var p *permissions.Permissions // an invalid record denies nothing
		if json.Unmarshal(m.Data, &r) == nil {
			p, _ = permissions.Compile(&auth.Permissions{Subscribe: auth.Subjects{Deny: r.Deny}})
		}
		list = append(list, p)
		return p != nil
	})
	return list, err
}
