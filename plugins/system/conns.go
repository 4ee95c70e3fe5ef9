package system

import (
	"time"

	"github.com/trellismq/trellis/core/account"
)

// connsInterval is how often the connection count of an account with connections is published again.
const connsInterval = 30 * time.Second

// minConnsPoll is the minimum time between two checks for counts that are due.
const minConnsPoll = time.Second

// connsReporter publishes the connection counts of accounts. Only the run goroutine uses it.
type connsReporter struct {
	system    *System
	published map[string]time.Time // when each account with connections was last published
	// requested holds the accounts whose counts the other servers have been asked for.
	requested map[string]bool
}

// connsSubjects returns the two subjects of an account's connection count, the legacy one first.
func connsSubjects(accountName string) [2]string {
	return [2]string{
		"$SYS.SERVER.ACCOUNT." + accountName + ".CONNS", "$SYS.ACCOUNT." + accountName + ".SERVER.CONNS",
	}
}

func (s *System) hasConnsInterest(accountName string) bool {
	subjects := connsSubjects(accountName)
	return s.hasInterest(subjects[0]) || s.hasInterest(subjects[1])
}

// connsAdvisory returns a builder for the advisory that carries an account's statistics.
func (s *System) connsAdvisory(statistics any) func(sv *serverInfo) any {
	a := s.advisory(typeAccountConns)
	return func(sv *serverInfo) any {
		a.Server = sv
		return mergedJSON{a, statistics}
	}
}

// publish publishes an account's connection count.
func (p *connsReporter) publish(accountName string, now time.Time) {
	p.published[accountName] = now
	statistics, known := p.system.AccountStatistics(accountName)
	if !known || p.system.withdrawn() {
		return
	}
	build := p.system.connsAdvisory(statistics)
	for _, subject := range connsSubjects(accountName) {
		p.system.send(p.system.account, subject, build)
	}
}

// exchange publishes all local counts and requests all remote ones, after a server has joined.
func (p *connsReporter) exchange(now time.Time) {
	clear(p.requested)
	for _, a := range p.system.Broker.InspectAccounts() {
		if a.Name == account.Default {
			continue
		}
		if a.Connections+a.LeafNodes > 0 {
			p.publish(a.Name, now)
		}
		p.requestRemote(a.Name)
	}
}

// requestRemote asks the other servers for an account's counts, once. Later changes arrive as events.
func (p *connsReporter) requestRemote(accountName string) {
	if c := p.system.cluster; c != nil && !p.requested[accountName] {
		p.requested[accountName] = true
		c.requestConnections(accountName)
	}
}

// publishDue publishes the counts that are due, and returns the time until the next one is.
func (p *connsReporter) publishDue(now time.Time) time.Duration {
	next := connsInterval
	present := make(map[string]time.Time, len(p.published))
	requested := make(map[string]bool) // without the accounts that have been removed
	for _, a := range p.system.Broker.InspectAccounts() {
		if p.requested[a.Name] {
			requested[a.Name] = true
		}
		if a.Connections+a.LeafNodes == 0 || a.Name == account.Default {
			continue
		}
		published, known := p.published[a.Name]
		switch {
		case !known:
			published = now
		case now.Sub(published) >= connsInterval:
			published = now
			if p.system.hasConnsInterest(a.Name) {
				p.publish(a.Name, now)
			}
		}
		present[a.Name] = published
		next = min(next, published.Add(connsInterval).Sub(now))
	}
	p.published, p.requested = present, requested
	return max(next, minConnsPoll)
}
