package budget

// maxLookahead is the number of bytes that all connections together may hold to work ahead of a transform, and all
// stores to read ahead. A small server lowers it like the size of a cache.
const maxLookahead = 64 << 20

// ReserveLookahead takes memory for messages that are read before they are needed. It never waits: a caller that is
// refused goes on without reading ahead. A nil Server has no limit.
func (s *Server) ReserveLookahead(bytes int64) bool {
	if s == nil {
		return true
	}
	used := s.lookahead.Add(bytes)
	if used > s.CacheLimit(maxLookahead) {
		s.ReleaseLookahead(bytes)
		return false
	}
	return true
}

// ReleaseLookahead returns what ReserveLookahead has taken.
func (s *Server) ReleaseLookahead(bytes int64) {
	if s != nil {
		s.lookahead.Add(-bytes)
	}
}

// Lookahead returns the bytes that are reserved.
func (s *Server) Lookahead() int64 { return s.lookahead.Load() }
