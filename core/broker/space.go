package broker

import (
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/core/sublist"
)

// space is an account's subject space: the account and who is interested in
// what within it.
type space struct {
	name     string
	account  *account.Account
	rules    *mapping.Rules // of the account, when its plans were last made invalid; guarded by Broker.mu
	interest *sublist.List[*Subscription]
	takes    atomic.Pointer[takes]
	pending  pendingAnswers
	awaited  awaited
	// replyToken tells the reply subjects of the account's services from others.
	replyToken []byte
	parked     atomic.Int64 // bytes of messages that wait for transformers
	looped     atomic.Bool  // a request would have gone round, which was told
	plans      atomic.Int64 // in the caches of the account's sources
	fanout     fanout

	mappedInvalid atomic.Bool // a mapping has produced an invalid subject, which was logged
}

// Interest is a change of an account's interest, as observers see it.
type Interest = sublist.Change[*Subscription]

// ObserveInterest calls fn for every subscription that comes or goes in the
// named account, in order, from the goroutine that changed it: fn must be short
// and must not subscribe or publish itself. The returned function ends it.
func (b *Broker) ObserveInterest(accountName string, fn func(Interest)) (cancel func(), err error) {
	s, err := b.space(accountName)
	if err != nil {
		return nil, err
	}
	return s.interest.Observe(fn), nil
}
