package system

import (
	"time"

	"github.com/trellismq/trellis/core/account"
)

// repeatAfter is how long after an account's number of connections was told it is
// told again, while it has any.
const repeatAfter = 30 * time.Second

// leastRepeat is the shortest time between two looks for what is to be told again.
const leastRepeat = time.Second

// population tells how many connections accounts have (system account, account
// connections). It belongs to one goroutine.
type population struct {
	system *System
	told   map[string]time.Time // when, by account with connections
	// requested holds the accounts whose counts the other servers have been asked for.
	requested map[string]bool
}

// populationSubjects are both of an account: the older one comes first.
func populationSubjects(accountName string) [2]string {
	return [2]string{"$SYS.SERVER.ACCOUNT." + accountName + ".CONNS", "$SYS.ACCOUNT." + accountName + ".SERVER.CONNS"}
}

func (s *System) populationHeard(accountName string) bool {
	subjects := populationSubjects(accountName)
	return s.heard(subjects[0]) || s.heard(subjects[1])
}

// populationAdvisory is the head of the message; the account's statistics are behind
// it.
func (s *System) populationAdvisory(statistics any) func(sv *server) any {
	a := s.advisory(typePopulation)
	return func(sv *server) any {
		a.Server = sv
		return joined{a, statistics}
	}
}

// tell publishes the connections of an account.
func (p *population) tell(accountName string, now time.Time) {
	p.told[accountName] = now
	statistics, known := p.system.AccountStatistics(accountName)
	if !known || p.system.withdrawn() {
		return
	}
	build := p.system.populationAdvisory(statistics)
	for _, subject := range populationSubjects(accountName) {
		p.system.send(p.system.account, subject, build)
	}
}

// exchange publishes all local counts and requests all remote ones, after a server has joined.
func (p *population) exchange(now time.Time) {
	clear(p.requested)
	for _, a := range p.system.Broker.InspectAccounts() {
		if a.Name == account.Default {
			continue
		}
		if a.Connections+a.LeafNodes > 0 {
			p.tell(a.Name, now)
		}
		p.requestRemote(a.Name)
	}
}

// requestRemote asks the other servers for an account's counts, once. Later changes arrive as events.
func (p *population) requestRemote(accountName string) {
	if c := p.system.cluster; c != nil && !p.requested[accountName] {
		p.requested[accountName] = true
		c.requestConnections(accountName)
	}
}

// repeat tells again what is due, and answers when the next is.
func (p *population) repeat(now time.Time) time.Duration {
	next := repeatAfter
	present := make(map[string]time.Time, len(p.told))
	for _, a := range p.system.Broker.InspectAccounts() {
		if a.Connections+a.LeafNodes == 0 || a.Name == account.Default {
			continue
		}
		told, known := p.told[a.Name]
		switch {
		case !known:
			told = now
		case now.Sub(told) >= repeatAfter:
			told = now
			if p.system.populationHeard(a.Name) {
				p.tell(a.Name, now)
			}
		}
		present[a.Name] = told
		next = min(next, told.Add(repeatAfter).Sub(now))
	}
	p.told = present
	return max(next, leastRepeat)
}
