package pause

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock/timing"
)

// Renewal is how often a request to pause is repeated.
const Renewal = time.Second

// Request asks a server to pause, or to resume, its clients that publish on a subject.
type Request struct {
	Account string `json:"account"`
	Subject string `json:"subject"`
	Resume  bool   `json:"resume,omitempty"`
	// Backlog identifies the tenant's backlog that asks, and is 0 for a stream. Each backlog's pause ends on its own,
	// and holds only clients of the account itself.
	Backlog uint64 `json:"backlog,omitempty"`
}

// Asker sends the requests of one server. After Init it is safe for concurrent use.
type Asker struct {
	clock *timing.Clock

	mu      sync.Mutex // guards the fields below
	send    func(server string, r Request)
	running map[any]bool
}

// Init prepares an asker that has no sender yet.
func (a *Asker) Init(c *timing.Clock) {
	a.clock = c
	a.running = make(map[any]bool)
}

// SetSender sets the function that passes a request to the server with an ID.
func (a *Asker) SetSender(send func(server string, r Request)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.send = send
}

// HasSender reports whether requests can reach the servers of the cluster.
func (a *Asker) HasSender() bool { return a.sender() != nil }

func (a *Asker) sender() func(string, Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.send
}

// StartOnce runs ask on a new goroutine, unless one is running for the same key, which must be comparable.
func (a *Asker) StartOnce(key any, ask func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running[key] {
		return
	}
	a.running[key] = true
	go func() {
		ask()
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.running, key)
	}()
}

// PauseUntil keeps the publishers on a server of the cluster paused until room is closed.
func (a *Asker) PauseUntil(server string, r Request, room <-chan struct{}) {
	send := a.sender()
	if send == nil {
		<-room
		return
	}
	a.Renew(room, func(resume bool) {
		r.Resume = resume
		send(server, r)
	})
}

// Renew sends a request to pause until room is closed, and then one to resume.
func (a *Asker) Renew(room <-chan struct{}, send func(resume bool)) {
	for resume := false; !resume; resume = a.clock.Await(Renewal, room, nil) {
		send(false)
	}
	send(true)
}
