package accounts

import (
	"bytes"
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	defaultInterval = time.Minute
	defaultTimeout  = 1900 * time.Millisecond
	// firstSync is early, since the server may have missed revocations and deletions. It leaves routes time to connect.
	firstSync = 3 * time.Second
)

// peers exchanges documents with the other servers.
type peers struct {
	*claims
	broker *broker.Broker
	inbox  string // prefix of the reply subjects
	timer  clock.Timer
	// systemTimer repeats the lookup of the system account, for role Cache.
	systemTimer clock.Timer
	// waitEnds ends when logins no longer wait for confirmCache.
	waitEnds context.Context
	endWait  context.CancelFunc

	mu      sync.Mutex
	waiting map[string]*pendingLookup // pending lookups, by account
}

// pendingLookup is a lookup that was sent to the other servers.
type pendingLookup struct {
	answered chan struct{}
	document []byte // the result; empty if no server has it
	without  int    // number of empty responses
}

func newPeers(c *claims, b *broker.Broker) *peers {
	if c.options.Timeout == 0 {
		c.options.Timeout = defaultTimeout
	}
	if c.options.Interval == 0 {
		c.options.Interval = defaultInterval
	}
	p := &peers{
		claims: c, broker: b, inbox: "$SYS._INBOX." + rand.Text() + ".", waiting: make(map[string]*pendingLookup),
	}
	p.waitEnds, p.endWait = context.WithTimeout(c.ctx, firstSync)
	if c.options.Role != Cache || !c.options.ExpectsOthers {
		p.endWait()
	}
	return p
}

// join subscribes to responses and schedules the first sync.
func (p *peers) join() error {
	if err := p.service.Subscribe(p.options.System, p.inbox+">", ""); err != nil {
		return err
	}
	p.keeper.peers.Store(p)
	p.compareAfter(min(firstSync, p.options.Interval))
	if p.options.Role == Cache {
		go p.fetchSystem()
		go p.confirmCache()
	}
	return nil
}

func (p *peers) close() {
	p.keeper.wheel.Stop(&p.timer)
	p.keeper.wheel.Stop(&p.systemTimer)
}

// fetchSystem asks for the system account's document until the cache has it. No login would do that, since the account
// exists without a document, and then knows neither its revocations nor its signing keys.
func (p *peers) fetchSystem() {
	k, system := p.keeper, p.options.System
	_, err := k.Document(p.ctx, system)
	switch {
	case err == nil, p.ctx.Err() != nil:
	case k.fetch(p.ctx, system):
		k.Refresh(system)
	default:
		k.wheel.Arm(&p.systemTimer, retry, func(time.Time) { go p.fetchSystem() })
	}
}

// packToken ends the reply subject of a sync, where a lookup has the account.
const packToken = "pack"

// take handles m if it is another server's response, and reports whether it was.
func (p *peers) take(m *broker.Message, body []byte) bool {
	what, ours := strings.CutPrefix(string(m.Subject), p.inbox)
	if !ours {
		return false
	}
	if what != packToken {
		p.answered(what, body)
		return true
	}
	if account, document, ok := bytes.Cut(body, []byte("|")); ok {
		name, text := string(account), bytes.Clone(document)
		p.later(func() { p.merge(name, text) })
	}
	return true
}

// answered handles a response to a lookup.
func (p *peers) answered(what string, body []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.waiting[what]
	if q == nil {
		return // timed out, or already answered
	}
	if len(body) == 0 {
		q.without++
		if q.without < p.asked() {
			return
		}
	}
	q.document = bytes.Clone(body)
	p.settleLocked(what, q)
}

// asked returns the number of other servers that respond to a lookup.
func (p *peers) asked() int {
	if p.options.Others == nil {
		return 0
	}
	return p.options.Others()
}

// alone reports whether a lookup would have no responder.
func (p *peers) alone(subject string) bool {
	return p.asked() == 0 && p.broker.Subscribers(p.options.System, subject, "") == 0
}

// settleLocked ends a look-up.
func (p *peers) settleLocked(account string, q *pendingLookup) {
	delete(p.waiting, account)
	close(q.answered)
}

// merge saves another server's document if it is newer.
func (p *peers) merge(account string, document []byte) {
	ctx, cancel := context.WithTimeout(p.keeper.ctx, requestTimeout)
	defer cancel()
	if _, err := p.keeper.save(ctx, account, document, auth.Copied); err != nil {
		p.keeper.log.Errorf("Error merging the JWT of account %s: %v", account, err)
	}
}

// compareAfter schedules the next sync, which also makes the store drop expired documents.
func (p *peers) compareAfter(delay time.Duration) {
	p.keeper.wheel.Arm(&p.timer, delay, func(time.Time) { go p.later(p.compare) })
}

func (p *peers) compare() {
	ctx, cancel := context.WithTimeout(p.keeper.ctx, requestTimeout)
	defer cancel()
	kept, err := p.keeper.List(ctx)
	if err != nil {
		p.keeper.log.Errorf("Error syncing account JWTs: %v", err)
	} else if p.options.Role == Full {
		ours := sum(kept)
		if err := p.service.Publish(p.options.System, packSubject, p.inbox+packToken, nil, ours[:]); err != nil {
			return
		}
	}
	if p.ctx.Err() == nil {
		p.compareAfter(p.options.Interval)
	}
}

// fetch gets a missing document from another server, and reports whether it succeeded.
func (k *Keeper) fetch(ctx context.Context, account string) bool {
	p := k.peers.Load()
	if p == nil {
		return false
	}
	document := p.ask(ctx, account)
	if len(document) == 0 {
		return false
	}
	_, err := k.Save(ctx, account, document, auth.Copied)
	if err != nil {
		k.log.Errorf("Error fetching the JWT of account %s from another server: %v", account, err)
	}
	return err == nil
}

// fetchForCache is fetch for an account that a cache has not loaded yet. No sync would bring its document, and its
// streams may be placed on this server although none of its users logs in here.
func (k *Keeper) fetchForCache(ctx context.Context, account string) bool {
	p := k.peers.Load()
	_, exists := k.set.Lookup(account)
	return p != nil && p.options.Role == Cache && !exists && k.fetch(ctx, account)
}

// ask returns the first document that another server has for an account, if any. Concurrent callers share one lookup.
func (p *peers) ask(ctx context.Context, account string) []byte {
	q := p.lookUp(account)
	select {
	case <-q.answered:
		return q.document
	case <-ctx.Done():
		return nil
	}
}

// lookUp returns the pending lookup of an account, and begins one if there is none.
func (p *peers) lookUp(account string) *pendingLookup {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.waiting[account]
	if q == nil {
		q = &pendingLookup{answered: make(chan struct{})}
		p.waiting[account] = q
		go p.inquire(account, q)
	}
	return q
}

// inquire sends a lookup if there is a responder, and ends it after the timeout.
func (p *peers) inquire(account string, q *pendingLookup) {
	subject := strings.Replace(lookupSubject, "*", account, 1)
	if !p.alone(subject) &&
		p.service.Publish(p.options.System, subject, p.inbox+account, nil, nil) == nil {
		timer := time.NewTimer(p.options.Timeout)
		defer timer.Stop()
		select {
		case <-q.answered:
			return
		case <-timer.C:
		case <-p.ctx.Done():
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting[account] == q {
		p.settleLocked(account, q)
	}
}
