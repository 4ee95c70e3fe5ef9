package netio

import (
	"net"
	"os"
	"sync"
	"time"
)

// maxSlotTime is how long a handshake may hold a slot. One that takes longer waits for something, such as the OCSP
// check of a resumed TLS 1.2 session, and must not hold up the others.
const maxSlotTime = 100 * time.Millisecond

// handshakePace limits the time and the concurrency of one handshake. It belongs to the handshake's goroutine.
//
// Only the answer to a ClientHello, which has the signature, needs a slot. The later steps do not queue again, so a
// crowd finishes one by one and does not time out together.
type handshakePace struct {
	setDeadline func(time.Time) error
	remaining   time.Duration // for waits for the peer
	slots       chan struct{} // nil once no slot is needed
	release     func()        // frees the slot; nil without one
}

// takeSlot waits for a slot, if the handshake still needs one. It fails if that has taken as long as the peer may.
func (p *handshakePace) takeSlot() error {
	slots := p.slots
	if slots == nil {
		return nil
	}
	p.slots = nil
	began := time.Now()
	slots <- struct{}{}
	if time.Since(began) > p.remaining { // the peer has probably given up
		<-slots
		return os.ErrDeadlineExceeded
	}
	free := sync.OnceFunc(func() { <-slots })
	timer := time.AfterFunc(maxSlotTime, free)
	p.release = func() {
		timer.Stop()
		free()
	}
	return nil
}

func (p *handshakePace) releaseSlot() {
	if p.release != nil {
		p.release()
		p.release = nil
	}
}

// transfer runs [net.Conn.Read] or [net.Conn.Write] within the remaining time, and without a slot.
func (p *handshakePace) transfer(call func(net.Conn, []byte) (int, error), conn net.Conn, b []byte) (int, error) {
	p.releaseSlot()
	deadline := time.Now().Add(p.remaining)
	if err := p.setDeadline(deadline); err != nil {
		return 0, err
	}
	n, err := call(conn, b)
	p.remaining = time.Until(deadline)
	return n, err
}
