package plugin

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// clock estimates the broker's time: the last time that the broker sent, plus the time elapsed since.
type clock struct {
	mu         sync.Mutex // guards all below
	brokerTime time.Time
	at         time.Time // local time at which brokerTime arrived
}

func (c *clock) set(now *timestamppb.Timestamp) {
	if now == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.brokerTime = proto.DecodeTime(now)
	c.at = time.Now()
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.brokerTime.IsZero() {
		return time.Now()
	}
	return c.brokerTime.Add(time.Since(c.at))
}
