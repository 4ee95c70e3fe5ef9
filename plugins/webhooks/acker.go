package webhooks

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// maxUnconfirmed bounds the acknowledgements that wait for their confirmation without a slot.
	maxUnconfirmed = 1024
	// burstTime is the longest that an acknowledgement waits for others, with which it shares a sync of the store.
	burstTime = 10 * time.Millisecond
	// An acknowledgement is repeated for about as long as the election of a leader takes.
	ackAttempts = 10
	ackTimeout  = 2 * time.Second
	// drainAckTime limits the repeats of a draining endpoint, since the other servers may be stopping too.
	drainAckTime = 5 * time.Second
)

type acknowledgement struct {
	reply, body string
	confirmed   bool
}

// attempt is one sending of a burst.
type attempt struct {
	acks     []acknowledgement
	open     int           // those without a response
	answered chan struct{} // closed when there are none
}

// acker sends acknowledgements in bursts, and repeats each until it is confirmed. Without a confirmation, the message
// is delivered again after ack_wait. It is safe for concurrent use.
type acker struct {
	nc       *nats.Conn
	inbox    string          // the prefix of the reply subjects, which end with the attempt's number and an index
	active   context.Context // ends when the endpoint drains
	open     context.Context // ends when the connection closes
	tasks    *sync.WaitGroup
	reserved chan struct{} // a semaphore
	timer    *time.Timer   // runs while there are unsent acknowledgements

	mu       sync.Mutex // guards the fields below, and the attempts
	unsent   []acknowledgement
	attempts map[string]*attempt // by number
	count    int
}

func newAcker(active context.Context, nc *nats.Conn, tasks *sync.WaitGroup) (*acker, error) {
	open, closed := context.WithCancel(context.Background())
	a := &acker{
		nc: nc, inbox: nats.NewInbox() + ".", active: active, open: open, tasks: tasks,
		reserved: make(chan struct{}, maxUnconfirmed), attempts: make(map[string]*attempt),
	}
	a.timer = time.AfterFunc(burstTime, a.flush)
	sub, err := nc.Subscribe(a.inbox+"*.*", a.receive)
	if err != nil {
		closed()
		return nil, err
	}
	sub.SetClosedHandler(func(string) { closed() })
	return a, nil
}

// reserve waits until there is room for one call of add.
func (a *acker) reserve() { a.reserved <- struct{}{} }

// tryReserve is reserve without the wait, and reports whether there was room.
func (a *acker) tryReserve() bool {
	select {
	case a.reserved <- struct{}{}:
		return true
	default:
		return false
	}
}

// add queues an acknowledgement until burstTime has passed, or flush is called.
func (a *acker) add(reply, body string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent = append(a.unsent, acknowledgement{reply: reply, body: body})
	if len(a.unsent) == 1 {
		a.timer.Reset(burstTime)
	}
}

// flush sends the queued acknowledgements. It does not wait.
func (a *acker) flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	burst := a.unsent
	if len(burst) == 0 {
		return
	}
	a.unsent = nil
	a.timer.Stop()
	first := a.sendLocked(burst)
	a.tasks.Go(func() {
		a.confirm(first)
		for range burst {
			<-a.reserved
		}
	})
}

// sendLocked starts an attempt, and returns its number.
func (a *acker) sendLocked(acks []acknowledgement) string {
	a.count++
	number := strconv.Itoa(a.count)
	a.attempts[number] = &attempt{acks: acks, open: len(acks), answered: make(chan struct{})}
	for i, ack := range acks {
		// This fails only on a closed connection.
		_ = a.nc.PublishRequest(ack.reply, a.inbox+number+"."+strconv.Itoa(i), []byte(ack.body))
	}
	return number
}

// confirm follows an attempt with further ones, until all of its acknowledgements are confirmed or given up.
func (a *acker) confirm(number string) {
	start := time.Now()
	for attempts := 1; ; attempts++ {
		left := a.awaitResponses(number)
		isOutOfTime := a.active.Err() != nil && time.Since(start) >= drainAckTime
		givesUp := attempts == ackAttempts || isOutOfTime || a.nc.IsClosed()
		if len(left) == 0 || givesUp || !sleep(a.open, retryInterval) {
			return
		}
		a.mu.Lock()
		number = a.sendLocked(left)
		a.mu.Unlock()
	}
}

// awaitResponses ends an attempt, and returns the acknowledgements that it has left unconfirmed.
func (a *acker) awaitResponses(number string) (left []acknowledgement) {
	a.mu.Lock()
	sent := a.attempts[number]
	a.mu.Unlock()
	timeout := time.NewTimer(ackTimeout)
	defer timeout.Stop()
	select {
	case <-sent.answered:
	case <-timeout.C:
	case <-a.open.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.attempts, number)
	for _, ack := range sent.acks {
		if !ack.confirmed {
			left = append(left, ack)
		}
	}
	return left
}

// receive takes a confirmation, or a status such as "no responders".
func (a *acker) receive(m *nats.Msg) {
	number, index, _ := strings.Cut(strings.TrimPrefix(m.Subject, a.inbox), ".")
	i, err := strconv.ParseUint(index, 10, 31)
	a.mu.Lock()
	defer a.mu.Unlock()
	sent := a.attempts[number]
	if sent == nil || err != nil || int(i) >= len(sent.acks) || sent.acks[i].confirmed {
		return
	}
	sent.acks[i].confirmed = m.Header.Get("Status") == ""
	sent.open--
	if sent.open == 0 {
		close(sent.answered)
	}
}
