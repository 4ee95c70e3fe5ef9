package wait

import "sync"

// Group runs goroutines and waits for them. Unlike with a sync.WaitGroup, which may then panic, any goroutine may call
// Go while another is in Wait. It is for owners whose callers can still start work during a shutdown. The zero value
// is ready to use.
type Group struct {
	mu      sync.Mutex
	running int
	idle    chan struct{} // made by Wait, and closed when running reaches zero
}

// Go runs task on a new goroutine, even after Wait has returned.
func (g *Group) Go(task func()) {
	g.mu.Lock()
	g.running++
	g.mu.Unlock()
	go func() {
		defer g.done()
		task()
	}()
}

func (g *Group) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	if g.running == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Wait returns as soon as no task runs.
func (g *Group) Wait() {
	g.mu.Lock()
	if g.running > 0 && g.idle == nil {
		g.idle = make(chan struct{})
	}
	idle := g.idle
	g.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
