package codec

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/session"
)

// codecFailure is the reason for closing a connection whose codec has panicked.
const codecFailure session.Reason = "Codec Failure"

var errCodecFailed = errors.New("the codec has failed")

// guardedCodec calls a [Codec] from one goroutine at a time, and confines its panics to its connection. It implements
// the Encoder of package delivery.
type guardedCodec struct {
	conn *session.Conn
	name string // of the protocol

	mu      sync.Mutex // guards the fields below, and is held during each call of the codec
	codec   Codec
	failed  bool // it has panicked, and is not called again
	reading bool // a batch of operations is being handled
}

// init makes the codec. The connection cannot be closed yet, so a failure here closes it at the codec's first use.
func (g *guardedCodec) init(conn *session.Conn, config Config) {
	g.conn = conn
	g.name = config.Name
	defer func() {
		if cause := recover(); cause != nil {
			g.logPanic(cause)
		}
	}()
	g.codec = config.NewCodec()
}

// call runs do with the codec, and reports whether that has returned.
func (g *guardedCodec) call(do func(Codec)) (returned bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed {
		return false
	}
	defer func() {
		if cause := recover(); cause != nil {
			g.logPanic(cause)
			g.failed = true
			if !g.reading {
				go g.conn.Close(codecFailure) // the caller may be in the middle of a delivery
			}
		}
	}()
	if g.codec == nil {
		panic("NewCodec has returned no codec")
	}
	do(g.codec)
	return true
}

// beginBatch leaves it to endBatch to close the connection after a panic, so that earlier replies are still sent.
func (g *guardedCodec) beginBatch() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reading = true
}

func (g *guardedCodec) endBatch() {
	g.mu.Lock()
	g.reading = false
	failed := g.failed
	g.mu.Unlock()
	if failed {
		g.conn.Flush()
		g.conn.Close(codecFailure)
	}
}

func (g *guardedCodec) logPanic(cause any) {
	g.conn.Errorf("The codec of %s has panicked: %q; stack: %q", g.name, fmt.Sprint(cause), debug.Stack())
}

// decode returns errCodecFailed if the codec has panicked. It is called within a batch.
func (g *guardedCodec) decode(p []byte) (op Op, n int, err error) {
	returned := g.call(func(c Codec) {
		op, n, err = c.Decode(p)
		if err == nil && (n < 0 || n > len(p) || n == 0 && op != nil) {
			panic(fmt.Sprintf("Decode has returned %T with the length %d for %d bytes", op, n, len(p)))
		}
	})
	if !returned {
		return nil, 0, errCodecFailed
	}
	return op, n, err
}

func (g *guardedCodec) greeting() (text string) {
	g.call(func(c Codec) { text = string(c.AppendGreeting(nil, g.conn.Nonce())) })
	return text
}

func (g *guardedCodec) ok() (text string) {
	g.call(func(c Codec) { text = string(c.AppendOK(nil)) })
	return text
}

// EncodeError implements session.Codec.
func (g *guardedCodec) EncodeError(err *session.Error) (text string) {
	g.call(func(c Codec) { text = string(c.AppendError(nil, publicError(err))) })
	return text
}

// AppendFrame implements the Framer of package delivery.
func (g *guardedCodec) AppendFrame(dst, key []byte, m *contract.Message) []byte {
	return g.appendMessage(dst, key, Message{
		Subject: slices.Clip(m.Subject), Reply: slices.Clip(m.Reply),
		Header: slices.Clip(m.Header()), Payload: slices.Clip(m.Body()),
	})
}

// appendMessage shows the codec only the free part of dst, so that it cannot damage earlier frames.
func (g *guardedCodec) appendMessage(dst, key []byte, message Message) []byte {
	var frame []byte
	g.call(func(c Codec) { frame = c.AppendMessage(dst[len(dst):], subscriptionOf(key), message) })
	return append(dst, frame...)
}

// AppendDelivery implements the Encoder of package delivery.
func (g *guardedCodec) AppendDelivery(dst, key []byte, m *contract.Message, _ contract.Path) []byte {
	return g.AppendFrame(dst, key, m)
}
