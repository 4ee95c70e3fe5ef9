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
	slots       chan struct{} // nil for a client
	hasHello    bool          // a ClientHello has begun, and is not answered yet
	queued      time.Duration // spent in waits for a slot
	release     func()        // frees the slot; nil without one
}

// admit is called before a record is processed. It waits for a slot if the record may complete a ClientHello. There is
// a second one after a HelloRetryRequest, and each may have several records.
func (p *handshakePace) admit(record []byte) error {
	if startsClientHello(record) {
		p.hasHello = true
	}
	if !p.hasHello || p.slots == nil || p.release != nil {
		return nil
	}
	return p.takeSlot()
}

func startsClientHello(record []byte) bool {
	const clientHello = 1 // the first byte of that handshake message
	return len(record) > recordHeaderSize && record[0] == recordHandshake && record[recordHeaderSize] == clientHello
}

// takeSlot waits for a slot. It fails if the handshake has then queued for as long as the peer may take.
func (p *handshakePace) takeSlot() error {
	slots := p.slots
	began := time.Now()
	slots <- struct{}{}
	p.queued += time.Since(began)
	if p.queued > p.remaining { // the peer has probably given up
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
