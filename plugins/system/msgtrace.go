package system

import "github.com/trellismq/trellis/core/broker"

// publishTrace publishes the trace event of a traced message.
func (s *System) publishTrace(t *broker.Trace) {
	// A failure is logged, and no caller waits for it.
	_ = s.sendEncoded(t.Account, t.Destination, encodingFor(t.Accepts), func(sv *serverInfo) any {
		return mergedJSON{traceHeader{sv}, t}
	})
}

// traceHeader names the server that reports a trace event.
type traceHeader struct {
	Server *serverInfo `json:"server"`
}
