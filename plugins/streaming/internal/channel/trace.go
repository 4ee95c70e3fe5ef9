package channel

// Trace logs an event of one message, if tracing is on.
func (s *Subscription) Trace(event string, seq uint64) {
	if s.channel.shared.Tracef != nil {
		s.trace(event, seq)
	}
}

// trace is separate so that Trace is inlined.
func (s *Subscription) trace(event string, seq uint64) {
	s.channel.shared.Tracef("[Client:%s] %s msg subject=%q, seq=%d, inbox=%q",
		s.clientID, event, s.channel.Name(), seq, s.inbox)
}
