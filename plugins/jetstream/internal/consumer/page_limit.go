package consumer

import (
	"math"
	"time"
)

// maxSendTime is how long the deliver transforms should take for one page. Meanwhile the stream can send nothing else,
// and the ack waits of the page's messages run.
const maxSendTime = 100 * time.Millisecond

// pageLimit sizes the pages of a consumer whose deliveries may wait for transforms.
type pageLimit struct {
	messages int // 0 before the first page, which has one message
}

// of returns how many of the wanted messages the next page may have.
func (l *pageLimit) of(wanted int) int { return min(wanted, max(l.messages, 1)) }

// record takes the time in which a page was sent.
func (l *pageLimit) record(messages int, took time.Duration) {
	perMessage := max(took/time.Duration(messages), 1)
	l.messages = int(min(maxSendTime/perMessage, math.MaxInt32))
}
