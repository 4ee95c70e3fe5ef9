package consumer

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/delivery"
)

// subscribed is a consumer whose clients all listen.
type subscribed struct{ delivery.Consumer }

func (subscribed) HasSpecificInterest([]byte) bool { return true }

func TestInactivityStartsWhenAWaitEnds(t *testing.T) {
	t.Parallel()
	const now = int64(time.Minute)
	config := &api.ConsumerConfig{InactiveThreshold: time.Hour, MaxWaiting: 1}
	var out delivery.Outbox
	out.Open()
	expired := delivery.NewPull(subscribed{}, &out, 0)
	expired.Configure(config)
	expired.Admit(api.PullRequest{Batch: 1, Expires: time.Minute}, []byte("a"), false, 0)
	expired.Tick(now)
	for name, c := range map[string]*Consumer{
		"the request expired":                   {pull: expired},
		"the request was served":                {pull: new(delivery.Pull), deliveredAt: now},
		"the subscriber left during a delivery": {push: new(delivery.Push), deliveredAt: now},
	} {
		c.config.Store(config)
		if left := time.Duration(c.inactiveAt(now) - now); left != time.Hour {
			t.Errorf("%s: the consumer is deleted in %v", name, left)
		}
	}
}
