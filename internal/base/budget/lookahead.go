package budget

// maxLookahead is the number of bytes that all connections together may hold to work ahead of a transform. A small
// server lowers it like the size of a cache.
const maxLookahead = 64 << 20

// ReserveLookahead takes memory with which a connection reads and prepares messages ahead of a transform. It never
// waits: a connection that is refused goes on with one batch at a time.
func (s *Server) ReserveLookahead(bytes int64) bool {
	used := s.lookahead.Add(bytes)
	if used > s.CacheLimit(maxLookahead) {
		s.ReleaseLookahead(bytes)
		return false
	}
	return true
}

// ReleaseLookahead returns what ReserveLookahead has taken.
func (s *Server) ReleaseLookahead(bytes int64) { s.lookahead.Add(-bytes) }

// Lookahead returns the bytes that are reserved.
func (s *Server) Lookahead() int64 { return s.lookahead.Load() }
