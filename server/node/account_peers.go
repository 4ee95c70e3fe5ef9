package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/sdk/auth"
)

// A server without JetStream sends its clients' API requests to the servers that subscribe to them, and these subscribe
// only in accounts that they have loaded. So it shows them the accounts of its clients by interest in demandSubject.
//
// A server with JetStream does the same for the accounts of a resolver that servers forget. The others then keep such
// an account while it has a client anywhere, and can take its new streams during an outage of the resolver.

const (
	demandSubject = "$JS.DEMAND"
	apiSubjects   = "$JS.API.>"
	// demandTimeout bounds how long a login waits for another server to serve its account's JetStream API.
	demandTimeout = time.Second
	// demandInterval is the time between two searches for accounts that have no clients any more.
	demandInterval = 10 * time.Second
)

// routeActivation says which accounts the server loads for the other servers of its cluster. Other clusters may reach
// their interest only through this server, so with gateways that is nearly all.
func (n *Node) routeActivation() peer.Activation {
	return peer.Activation{Load: n.jwtAccounts.Load, Wants: func(name, subject, queue string) bool {
		o := n.Options()
		if !configured.Gateways(o) {
			return subject == demandSubject && configured.JetStream(o)
		}
		// Servers would otherwise keep loading an unused account for each other.
		return !n.mayForget(name) || !contract.IsStandingInterest(subject, queue)
	}}
}

// gatewayActivation says which accounts the server loads for other clusters.
func (n *Node) gatewayActivation() peer.Activation {
	return peer.Activation{
		Load:  n.jwtAccounts.Load,
		Wants: func(_, subject, _ string) bool { return subject == demandSubject },
	}
}

// logins is the broker's authenticator: the keeper, and the demand for other servers' JetStream that a login causes.
type logins struct {
	*accounts.Keeper
	node *Node
	// anonymous is the string that anonymousUser returns for the latest reload.
	anonymous atomic.Value

	mu       sync.Mutex      // guards the fields below
	service  *broker.Service // holds the interest in demandSubject; nil until there is some
	demanded map[string]bool // by account: whether it has had a login since the last search
}

// Authenticate implements broker.Authenticator.
func (l *logins) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	verdict, err := l.authenticateAnyone(ctx, attempt)
	if err != nil || verdict.Outcome != auth.Accept {
		return verdict, err
	}
	name := verdict.Identity.Account
	needsPeers := l.needsPeers(name)
	if needsPeers { // also at a re-check, since the account may have got JetStream
		if err := l.demand(name); err != nil {
			l.node.log.Debugf("Cannot ask other servers to load account %q: %v", name, err)
		}
	}
	if attempt.Before != nil {
		return verdict, nil
	}
	if needsPeers && !configured.JetStream(l.node.Options()) {
		l.awaitJetStream(ctx, name)
	}
	l.node.holdLogin(attempt, name)
	return verdict, nil
}

// Authorize implements decision.Chain.
func (l *logins) Authorize(ctx context.Context, q decision.Question) (decision.Answer, error) {
	return l.node.auth.Authorizers().(decision.Chain).Authorize(ctx, q)
}

// needsPeers reports whether the other servers must have loaded an account while it has a client here.
func (l *logins) needsPeers(name string) bool {
	o := l.node.Options()
	if !configured.Peers(o) {
		return false
	}
	a, found := l.node.accounts.Lookup(name)
	switch {
	case !found || len(a.Streams()) == 0: // a configured account has none, and every server has loaded it
		return false
	case !configured.JetStream(o): // the others serve its API
		return true
	case o.AccountTemplate(name) != nil: // they can make it at any time, and it would count towards their max_accounts
		return false
	}
	return l.node.mayForget(name)
}

// demand subscribes to demandSubject until the account has no connections.
func (l *logins) demand(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.service == nil {
		service, err := l.node.broker.NewService(broker.ServiceOptions{
			Name: "account demand", Handle: func(*broker.Message) {},
		})
		if err != nil {
			return err
		}
		l.service, l.demanded = service, make(map[string]bool)
		go l.withdrawUnused() // it ends with the node
	}
	l.demanded[name] = true
	return l.service.Subscribe(name, demandSubject, "")
}

func (l *logins) withdrawUnused() {
	n := l.node
	for wait.SleepOn(n.ctx, n.clock, demandInterval) {
		l.mu.Lock()
		for name, isRecent := range l.demanded {
			l.demanded[name] = false
			a, found := n.accounts.Lookup(name)
			if isRecent || found && (a.Connections() > 0 || n.broker.Sessions().LeafCount(name) > 0) {
				continue
			}
			delete(l.demanded, name)
			err := l.service.Unsubscribe(name, demandSubject, "")
			if err != nil && !errors.Is(err, broker.ErrNoAccount) {
				n.log.Debugf("Cannot withdraw the demand for account %q: %v", name, err)
			}
		}
		l.mu.Unlock()
	}
}

// awaitJetStream gives the servers with JetStream time to load an account, so that the client's first request finds a
// responder. The login needs no JetStream, and goes on in any case. In operator mode it does not wait, because the
// other servers may be ones that ignore the demand.
func (l *logins) awaitJetStream(ctx context.Context, name string) {
	n := l.node
	isServed := func(name string) bool { return n.broker.Listens(name, apiSubjects, contract.APIQueue) }
	if configured.OperatorMode(n.Options()) || !isServed(account.Default) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, demandTimeout)
	defer cancel()
	pause := wait.Backoff{First: time.Millisecond, Limit: 20 * time.Millisecond}
	for !isServed(name) && wait.Sleep(ctx, pause.Next()) {
	}
}
