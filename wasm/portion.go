package wasm

import "github.com/trellismq/trellis/sdk/transform"

// A transform can yield only between two calls of its guest, so each call must be short. Fuel measures its time without
// a look at the clock. Other connections' messages say little about a batch, so its first message is measured.

const (
	// portionFuel is the target for a call with several messages: about the time slice of a connection.
	portionFuel = 2 * slice
	// maxUnmeasured is the largest batch that shares one call although the cost of its messages is unknown. A
	// module of the compatibility corpus expects a batch of seven in one call.
	maxUnmeasured = 8
)

// portionLimit bounds the time of the calls for one batch. It is the number of messages that the next call may get.
type portionLimit int

// mayRunLong reports whether a call with several messages has the fuel to outlast a time slice.
func (t *transformer) mayRunLong() bool { return !t.effects && t.maxCallFuel() > portionFuel }

// firstLimit returns the limit for the first call of a batch.
func (t *transformer) firstLimit(batch *transform.Batch) portionLimit {
	if len(batch.Messages) > maxUnmeasured && t.mayRunLong() {
		return 1
	}
	return portionLimit(len(batch.Messages))
}

// limitAfter returns the limit that follows from an instance's last call, which has handled n messages.
func limitAfter(i *instance, n int) portionLimit {
	each := (i.granted-i.left())/int64(n) + 1
	return portionLimit(max(1, portionFuel/each))
}

// of returns the first messages, up to the limit.
func (l portionLimit) of(messages []transform.Message) []transform.Message {
	return messages[:min(int(l), len(messages))]
}
