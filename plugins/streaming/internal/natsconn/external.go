package natsconn

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	reconnectWait      = 250 * time.Millisecond
	maxPendingMessages = 1 << 18 // received, and waiting for the handler
	maxBatchMessages   = 1024    // between two calls of Handler.Drained
)

// External returns a network whose connections go to a NATS server. They reconnect forever, and buffer nothing
// meanwhile. url may be a list with commas, and options add credentials, TLS and callbacks.
func External(url string, options ...nats.Option) Network { return external{url, options} }

// IsExternal reports whether [External] has made the network.
func IsExternal(n Network) bool {
	_, is := n.(external)
	return is
}

type external struct {
	url     string
	options []nats.Option
}

func (n external) Connect(name string, h Handler) (Conn, error) {
	options := []nats.Option{nats.MaxReconnects(-1), nats.ReconnectWait(reconnectWait), nats.ReconnectBufSize(-1)}
	nc, err := nats.Connect(n.url, append(append(options, n.options...), nats.Name(name))...)
	if err != nil {
		return nil, err
	}
	c := &clientConn{
		nc: nc, received: make(chan *nats.Msg, maxPendingMessages), closed: make(chan struct{}),
		subs: make(map[string]*nats.Subscription),
	}
	go c.dispatch(h)
	return c, nil
}

type clientConn struct {
	nc       *nats.Conn
	received chan *nats.Msg // shared by all subscriptions, which keeps their messages in order
	closed   chan struct{}
	once     sync.Once

	mu   sync.Mutex
	subs map[string]*nats.Subscription
}

func (c *clientConn) dispatch(h Handler) {
	var m Message
	for batch := 0; ; {
		select {
		case <-c.closed:
			return
		case in := <-c.received:
			m = Message{
				Subject: append(m.Subject[:0], in.Subject...), Reply: append(m.Reply[:0], in.Reply...),
				Header: appendHeader(m.Header[:0], in.Header), Data: in.Data,
			}
			h.Handle(&m)
			if batch++; h.Drained != nil && (batch >= maxBatchMessages || len(c.received) == 0) {
				batch = 0
				h.Drained()
			}
		}
	}
}

// appendHeader restores the header block that nats.go has parsed.
func appendHeader(block []byte, h nats.Header) []byte {
	if len(h) == 0 {
		return block
	}
	block = append(block, "NATS/1.0"...)
	status := h.Get("Status")
	if status != "" {
		block = append(block, strings.TrimRight(" "+status+" "+h.Get("Description"), " ")...)
	}
	block = append(block, "\r\n"...)
	for key, values := range h {
		if status != "" && (key == "Status" || key == "Description") {
			continue
		}
		for _, value := range values {
			block = fmt.Appendf(block, "%s: %s\r\n", key, value)
		}
	}
	return append(block, "\r\n"...)
}

func parseHeader(block []byte) nats.Header {
	if len(block) == 0 {
		return nil
	}
	h := make(nats.Header)
	for _, line := range strings.Split(string(block), "\r\n")[1:] {
		if key, value, ok := strings.Cut(line, ":"); ok {
			h.Add(key, strings.TrimSpace(value))
		}
	}
	return h
}

func (c *clientConn) Subscribe(subject string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subs[subject] != nil {
		return nil
	}
	sub, err := c.nc.ChanSubscribe(subject, c.received)
	if err == nil {
		c.subs[subject] = sub
	}
	return err
}

func (c *clientConn) Unsubscribe(subject string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	sub := c.subs[subject]
	if sub == nil {
		return nil
	}
	delete(c.subs, subject)
	return sub.Unsubscribe()
}

func (c *clientConn) Send(batch []Outgoing) (first error) {
	var m nats.Msg
	for i := range batch {
		o := &batch[i]
		if m.Subject != string(o.Subject) {
			m.Subject = string(o.Subject)
		}
		m.Reply, m.Header, m.Data = string(o.Reply), parseHeader(o.Header), o.Body
		err := c.nc.PublishMsg(&m)
		if o.Reached = err == nil; !errors.Is(err, nats.ErrBadSubject) { // a client chose that subject
			first = cmp.Or(first, err)
		}
	}
	return first
}

func (c *clientConn) Flush() error    { return c.nc.Flush() }
func (c *clientConn) MaxPayload() int { return int(c.nc.MaxPayload()) }

func (c *clientConn) Close() {
	c.once.Do(func() {
		close(c.closed)
		c.nc.Close()
	})
}
