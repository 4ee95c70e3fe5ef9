package storemove

import (
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
)

// Move is the administrative request of `trellis store move`. Its response has a report for each server.
var Move = admin.Define[Request, []Report](admin.StoreMove)

// Selection says what is moved.
type Selection struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Account and Stream, if set, select only the JetStream streams of that account or name.
	Account string `json:"account,omitempty"`
	Stream  string `json:"stream,omitempty"`
}

// Narrowed reports whether only some streams are selected.
func (s Selection) Narrowed() bool { return s.Account != "" || s.Stream != "" }

// noServer is a Request.Run that is no server's ID, so that no server lists its stores.
const noServer = "-"

// Request asks for the servers' reports, and may start or continue a pass on one of them.
type Request struct {
	Selection
	// Run is the ID of the server that works. The others then leave the contents out of their reports.
	Run string `json:"run,omitempty"`
	// Pass identifies the pass. A server does not repeat the one that it has run last.
	Pass string `json:"pass,omitempty"`
	// MaxWait is how long the move of one stream may wait for other servers.
	MaxWait time.Duration `json:"max_wait,omitempty"`
	// MoveFrom is set if the configuration asks for the move. The pass then ends when the server loses that option.
	MoveFrom bool `json:"move_from,omitempty"`
	// Alone asks only the server that gets the request.
	Alone bool `json:"alone,omitempty"`
}

// Report is one server's answer.
type Report struct {
	Server string `json:"server"`
	ID     string `json:"id,omitempty"`
	// Node is the server's ID in a cluster of NATS Streaming.
	Node string `json:"node,omitempty"`
	// Error says why the rest is missing.
	Error string `json:"error,omitempty"`
	// Members are the JetStream servers that must answer too, and Nodes the nodes of NATS Streaming.
	Members []string `json:"members,omitempty"`
	Nodes   []string `json:"nodes,omitempty"`

	// HasSource is Contents.Configured, also for a report without contents.
	HasSource bool `json:"has_source,omitempty"`
	// Status is set if the server's configuration asks for the move.
	Status *Status `json:"status,omitempty"`

	Contents *Contents   `json:"contents,omitempty"`
	Pass     *PassStatus `json:"pass,omitempty"` // the server's latest one
}

// Contents is what a server's store holds.
type Contents struct {
	// Configured is set if the server has the store open, or shares it.
	Configured bool `json:"configured,omitempty"`
	// Shared is the source or the target if that is a shared store, and Owns is set if the server has it open.
	Shared string `json:"shared,omitempty"`
	Owns   bool   `json:"owns,omitempty"`
	// Refusal says why the server cannot move anything to the target.
	Refusal string `json:"refusal,omitempty"`
	// Matches counts the selected streams in all stores.
	Matches int `json:"matches,omitempty"`
	// Elsewhere describes the stream that the selection names, if it is in neither the source nor the target.
	Elsewhere string `json:"elsewhere,omitempty"`
	// Items counts the selected streams and other things that are still to move, and Bytes what the target lacks of
	// them.
	Items int    `json:"items,omitempty"`
	Bytes uint64 `json:"bytes,omitempty"`
	// Needed is the disk space that they take in the target, and Room what is available, or negative if unknown.
	Needed uint64 `json:"needed,omitempty"`
	Room   int64  `json:"room"`
	// Holders say why the store cannot be removed, whatever is selected.
	Holders []string `json:"holders,omitempty"`
	// Staying says what is selected but cannot be in the target, and what to do about it.
	Staying []string `json:"staying,omitempty"`
	// Notes are what the operator should know besides.
	Notes []string `json:"notes,omitempty"`
}

// PassStatus is the state of a pass.
type PassStatus struct {
	Selection
	ID      string `json:"id"`
	Running bool   `json:"running,omitempty"`
	Moved   int    `json:"moved,omitempty"`
	Failed  int    `json:"failed,omitempty"`
	// Failures describes the first few of those that have failed.
	Failures []string `json:"failures,omitempty"`
}
