package streamlist

import "github.com/trellismq/trellis/core/delivery/leaderqueue"

// updateSubject carries the updates of all servers.
const updateSubject = "$SYS.STREAMS.UPDATES"

// listSubject returns the subject on which the server with an ID is asked for its list.
func listSubject(server string) string { return "$SYS.STREAMS.LIST." + server }

// Stream is one revision of a stream. The other fields are those of [leaderqueue.Stream].
type Stream struct {
	Revision uint64   `json:"revision"`
	Deleted  bool     `json:"deleted,omitempty"`
	ID       string   `json:"id"`
	Account  string   `json:"account"`
	Name     string   `json:"name"`
	Subjects []string `json:"subjects,omitempty"`
	Servers  []string `json:"servers,omitempty"`
	Dormant  bool     `json:"dormant,omitempty"`
	NoAck    bool     `json:"no_ack,omitempty"`
}

// kind is the kind of an update.
type kind string

const (
	listBegins kind = "begin"     // an update follows for each stream
	oneStream  kind = "stream"    // a part of a list, or a change
	listEnds   kind = "end"       // it has the locations
	heartbeat  kind = "heartbeat" // likewise
)

// update is a message of a publisher. It has at most one stream, so that a list of any length fits max_payload.
type update struct {
	Server    string                          `json:"server"` // its ID
	Sequence  uint64                          `json:"seq"`
	Kind      kind                            `json:"kind"`
	Stream    Stream                          `json:"stream,omitzero"`
	Locations map[string]leaderqueue.Location `json:"locations,omitempty"`
}
