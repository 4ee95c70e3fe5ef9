package jetstream

import (
	"context"
	"sync"
)

// copied is what became of the messages that were handed to the engine.
type copied struct {
	mu       sync.Mutex
	changed  sync.Cond // broadcast when nothing is on the way
	onWay    int
	identity string // of the origin, if it told
	stored   uint64 // all messages of the origin up to this one are stored, or are not wanted
	looked   bool   // stored is known: it was looked for in the stream
	answers  []promise
}

// promise is an answer that is due when everything up to a message of the origin is settled.
type promise struct {
	onWay int // messages before it
	send  func()
}

func (p *copied) init() { p.changed.L = &p.mu }

// last is the sequence at the origin up to which everything is stored.
func (p *copied) last() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored
}

// known is last, and whether that is known yet.
func (p *copied) known() (uint64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored, p.looked
}

// found notes the last message that the stream has of the origin.
func (p *copied) found(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored, p.looked, p.identity = seq, true, ""
}

// idle waits until the engine has settled everything, and begins anew.
func (p *copied) idle(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.changed.Broadcast)()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.onWay > 0 && ctx.Err() == nil {
		p.changed.Wait()
	}
	p.answers = nil
	return ctx.Err()
}

// begin notes that a message is on its way, unless it was stored already.
func (p *copied) begin(seq uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if seq <= p.stored { // the consumer began before it
		return false
	}
	p.onWay++
	return true
}

// settle notes what became of a message.
func (p *copied) settle(seq uint64, stored bool) {
	p.mu.Lock()
	if stored {
		p.stored = max(p.stored, seq)
	}
	if p.onWay--; p.onWay == 0 {
		p.changed.Broadcast()
	}
	var due []promise
	for i := range p.answers {
		if p.answers[i].onWay--; p.answers[i].onWay == 0 {
			due = p.answers[:i+1]
		}
	}
	p.answers = p.answers[len(due):]
	p.mu.Unlock()
	for _, d := range due {
		d.send()
	}
}

// promise has something sent when all that is on the way is settled.
func (p *copied) promise(send func()) {
	p.mu.Lock()
	if p.onWay > 0 {
		p.answers = append(p.answers, promise{p.onWay, send})
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	send()
}

// identify notes which stream the origin is.
func (p *copied) identify(identity string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.identity = identity
}

// introduction is the header by which the origin is told what was copied before, nil if it did not tell what it is.
func (p *copied) introduction() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.identity == "" || p.stored == 0 {
		return nil
	}
	w := headerWriter{[]byte(headerLine)}
	w.add(headerIdentity, p.identity)
	return w.end()
}
