package leaf

import (
	"slices"
	"strconv"
	"strings"
	"sync"
)

// A leaf node's user needs no permission to acknowledge the deliveries that it gets. But that must not let it
// acknowledge others, so such an acknowledgement has to pass two checks.
//
// It must have the time of its message, which the consumer compares. A subject that a tool has made up has none.
//
// And the user must be one that gets deliveries of the consumer: this server has sent it one, or its permissions let it
// ask for some. A server of a cluster cannot make this check, since the delivery may have left through another server.

// ackSubject holds the parts of the subject of an acknowledgement.
type ackSubject struct {
	stream, consumer string
	hasTime          bool // it has a time of this century
}

// parseAck reports false for a subject on which no consumer listens.
func parseAck(name string) (ack ackSubject, ok bool) {
	const (
		shortTokens, longTokens = 7, 9 // after the prefix; a short subject may have a suffix, and a long one several
		year2001                = 1e18
	)
	rest, ok := strings.CutPrefix(name, ackPrefix)
	var tokens [longTokens]string
	n := 0
	for token := range strings.SplitSeq(rest, ".") {
		if n == longTokens {
			break
		}
		tokens[n] = token
		n++
	}
	if !ok || n < shortTokens {
		return ack, false
	}
	short := tokens[:]
	if n == longTokens {
		short = tokens[2:] // after the domain and the account
	}
	time, err := strconv.ParseUint(short[5], 10, 64)
	return ackSubject{stream: short[0], consumer: short[1], hasTime: err == nil && time >= year2001}, true
}

// ackRules are what a gate needs for the checks.
type ackRules struct {
	account, user string
	deliveries    *deliveryLog // nil on a server of a cluster
}

// mayAcknowledge reports whether the other side may send on an ack subject that its permissions do not allow.
func (g *gate) mayAcknowledge(name string) bool {
	ack, isAck := parseAck(name)
	switch {
	case !isAck:
		return true
	case !ack.hasTime:
		return false
	case g.acks.deliveries == nil:
		return true
	}
	return g.acks.deliveries.has(g.acks.readerOf(ack)) || g.mayUseConsumer(ack)
}

// mayUseConsumer reports whether the user may send requests about a consumer. Its acknowledgements then pass even if
// this server has restarted since the delivery.
func (g *gate) mayUseConsumer(ack ackSubject) bool {
	requests := []string{"CONSUMER.MSG.NEXT." + ack.stream + "." + ack.consumer, "CONSUMER.*." + ack.stream + ".>"}
	return slices.ContainsFunc(requests, func(request string) bool {
		return g.userSends.allowsSome(apiPrefix+request, "") || g.userSends.allowsSome("$JS.*.API."+request, "")
	})
}

// noteDelivery records a message to the other side with this reply subject, if that is a consumer's.
func (g *gate) noteDelivery(reply string) {
	if g.acks.deliveries == nil || g.userSends.compiled == nil || !strings.HasPrefix(reply, ackPrefix) {
		return
	}
	if ack, isAck := parseAck(reply); isAck {
		g.acks.deliveries.add(g.acks.readerOf(ack))
	}
}

// consumerReader is a user with a consumer that has delivered to it.
type consumerReader struct{ account, user, stream, consumer string }

func (r *ackRules) readerOf(ack ackSubject) consumerReader {
	return consumerReader{r.account, r.user, ack.stream, ack.consumer}
}

// recentReaders is the least number of the latest readers that a deliveryLog remembers. It has at most twice as many.
const recentReaders = 1 << 16

// deliveryLog remembers which consumers have delivered to which users, across their connections. The zero value is
// ready, and it is safe for concurrent use.
type deliveryLog struct {
	mu                sync.RWMutex // guards both generations
	current, previous map[consumerReader]bool
}

func (l *deliveryLog) has(r consumerReader) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.current[r] || l.previous[r]
}

// add does not keep the strings of the stream and the consumer, which point into a message.
func (l *deliveryLog) add(r consumerReader) {
	l.mu.RLock()
	known := l.current[r]
	l.mu.RUnlock()
	if known {
		return
	}
	r.stream = strings.Clone(r.stream)
	r.consumer = strings.Clone(r.consumer)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil || len(l.current) == recentReaders {
		l.previous = l.current
		l.current = make(map[consumerReader]bool)
	}
	l.current[r] = true
}
