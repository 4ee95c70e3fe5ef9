package websocket

import (
	"errors"
	"net/http"
	"os"
	"sync/atomic"
)

// Stats count the handshakes of a [Server] since its start. A peer that disconnects before its request is complete,
// as a health check does, is not counted.
type Stats struct {
	Upgraded uint64
	Refused  map[string]uint64 // every reason is present
}

// The reasons for which a handshake is refused.
const (
	refusedLimit = iota
	refusedOrigin
	refusedPath
	refusedProtocol
	refusedTimeout
	refusedTLS
)

var refusalNames = [...]string{
	refusedLimit: "limit", refusedOrigin: "origin", refusedPath: "path", refusedProtocol: "protocol",
	refusedTimeout: "timeout", refusedTLS: "tls",
}

type counts struct {
	upgraded atomic.Uint64
	refused  [len(refusalNames)]atomic.Uint64
}

// Stats returns the current counts.
func (s *Server) Stats() Stats {
	stats := Stats{Upgraded: s.counts.upgraded.Load(), Refused: make(map[string]uint64)}
	for i, name := range refusalNames {
		stats.Refused[name] = s.counts.refused[i].Load()
	}
	return stats
}

// addStatus counts an HTTP error response.
func (c *counts) addStatus(status int) {
	switch status {
	case http.StatusForbidden:
		c.refused[refusedOrigin].Add(1)
	case http.StatusNotFound:
		c.refused[refusedPath].Add(1)
	default:
		c.refused[refusedProtocol].Add(1)
	}
}

// addIfTimeout counts a handshake that ended with err if its time ran out.
func (c *counts) addIfTimeout(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.refused[refusedTimeout].Add(1)
	}
}
