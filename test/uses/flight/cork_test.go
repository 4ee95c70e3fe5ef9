//go:build integration

package flight

import (
	"net"
	"sync"
	"testing"
)

// cork is a client's socket that can join many writes into one. Of many small segments, the client's kernel would still
// have some when it is reset, and the server would never get them.
type cork struct {
	net.Conn
	mu     sync.Mutex
	corked bool
	joined []byte
}

func (c *cork) Dial(network, address string) (_ net.Conn, err error) {
	c.Conn, err = net.Dial(network, address)
	return c, err
}

func (c *cork) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.corked {
		return c.Conn.Write(p)
	}
	c.joined = append(c.joined, p...)
	return len(p), nil
}

// join sends in one write what is written during a call of write.
func (c *cork) join(t *testing.T, write func()) {
	c.mu.Lock()
	c.corked = true
	c.mu.Unlock()
	write()
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.Conn.Write(c.joined)
	must(t, err)
	c.corked = false
	c.joined = nil
}
