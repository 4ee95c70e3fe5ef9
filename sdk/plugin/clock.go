package plugin

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// clock is the broker's time: what it said last, and what has passed since.
type clock struct {
	mu   sync.Mutex // guards all below
	said time.Time
	at   time.Time // by the clock of this process
}

func (c *clock) set(now *timestamppb.Timestamp) {
	if now == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.said = proto.DecodeTime(now)
	c.at = time.Now()
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.said.IsZero() {
		return time.Now()
	}
	return c.said.Add(time.Since(c.at))
}
