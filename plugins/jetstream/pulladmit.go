package jetstream

import (
	"bytes"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// requested takes a request for messages, which may need a newer API than this. It runs on the goroutine of the stream's service.
func (c *consumer) requested(connection uint64, body, reply []byte, tooNew bool) {
	if len(reply) == 0 {
		return
	}
	asked, err := api.ParsePullRequest(body)
	inbox := bytes.Clone(reply)
	c.do(func() {
		line := ""
		switch {
		case c.pull == nil:
			line = statusPushBased
		case tooNew:
			line = statusRequiredAPILevel
		case err != nil:
			line = badRequest + err.Error()
		default:
			c.serveEarlierRequest(connection)
			line = c.admit(asked, inbox)
		}
		if line != "" {
			c.out.say(status(inbox, statusWriter(line)))
		}
	})
}

// serveEarlierRequest delivers to a request that the same connection sent just before, which would have been served by
// now if it had come alone. Requests of different connections that arrive together still share one read of the stream.
func (c *consumer) serveEarlierRequest(connection uint64) {
	if c.pull.unserved == connection && connection != 0 && c.pull.count > 0 {
		c.work()
	}
	c.pull.unserved = connection
}

// admit has a request wait, or returns the line that tells why it does not.
func (c *consumer) admit(asked api.PullRequest, inbox []byte) string {
	p := c.pull
	if c.gone {
		return c.stream.consumers.farewell()
	}
	now := c.stream.now()
	c.used.Store(now)
	if line := refusal(c.config.Load(), &asked, p.pin.id); line != "" {
		return line
	}
	if asked.NoWait {
		if line := c.refuseImpatient(&asked, now); line != "" {
			return line
		}
	}
	if p.count >= c.config.Load().MaxWaiting {
		p.tick(now, c.progress)
		if now-c.reaped > int64(time.Second) {
			c.reaped = now
			p.reap()
		}
		if p.count >= c.config.Load().MaxWaiting {
			if asked.IdleHeartbeat > 0 {
				return "" // the client finds out by itself, and does not try again at once
			}
			return statusExceedsWaiting
		}
	}
	p.renew(asked.ID, now)
	p.add(newPullRequest(asked, inbox, now))
	return ""
}

// refuseImpatient tells why a request that does not wait gets nothing, if that is so.
func (c *consumer) refuseImpatient(asked *api.PullRequest, now int64) string {
	s := c.engine.State()
	available := s.Remaining + uint64(s.Queued)
	switch {
	case asked.Expires == 0 && (available == 0 || c.paused(now)):
		return statusNoMessages
	case available == 0:
		return ""
	}
	c.pull.tick(now, c.progress)
	c.pull.reap()
	if available < uint64(c.pull.wanted) {
		return statusRequestsPending
	}
	return ""
}
