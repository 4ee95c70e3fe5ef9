package jetstream

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestInactivityBeginsWhenAWaitEnds(t *testing.T) {
	t.Parallel()
	const now = int64(time.Minute)
	q := newQueueTest(t, api.PriorityNone)
	q.ask("a", api.PullRequest{Expires: time.Minute})
	q.tick(now, nil)
	for name, c := range map[string]*consumer{
		"the request expired":                 {pull: &q.pull},
		"the request was served":              {pull: new(pull), delivered: now},
		"the subscriber went amid a delivery": {push: new(push), delivered: now},
	} {
		c.config.Store(&api.ConsumerConfig{InactiveThreshold: time.Hour})
		if left := time.Duration(c.idleUntil(now) - now); left != time.Hour {
			t.Errorf("%s: it goes in %v", name, left)
		}
	}
}

func TestTimesThatMeanForEver(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	c.consumer("C", `"inactive_threshold":9223372036854775807,"pause_until":"9999-01-01T00:00:00Z"`)
	c.pull("C", `{"expires":9223372036854775807}`)
	c.pull("C", `{"no_wait":true}`).expect("404 No Messages")
	if i := c.info("C"); !i.Paused || i.NumWaiting != 1 {
		t.Errorf("%+v", i)
	}
}
