package session

// FallbackResponder returns the body of the response to a request that had no receiver, or nil to report "no
// responders" as usual. It runs on the requester's goroutine and must not block.
type FallbackResponder func(account string, subject []byte) []byte

// SetFallbackResponder replaces the fallback responder. nil removes it.
func (m *Manager) SetFallbackResponder(f FallbackResponder) { m.fallback.Store(&f) }

// FallbackResponse asks the fallback responder about a request of the connection. It returns nil if there is none.
func (c *Conn) FallbackResponse(subject []byte) []byte {
	f := c.manager.fallback.Load()
	if f == nil || *f == nil {
		return nil
	}
	return (*f)(c.Account().Name(), subject)
}
