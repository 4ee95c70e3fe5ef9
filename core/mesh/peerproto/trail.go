package peerproto

import "bytes"

// Trail lists the servers that have had a message for a queue group, and found no member that accepts it. Each entry is
// a [Via] and the hash of the server's name. A frame with a trail needs [Extensions].Reroutes.
type Trail []byte

// Via says how a message has come to a server.
type Via byte

// The ways.
const (
	ViaRoute         Via = 'r'
	ViaRouteFromLeaf Via = 'o' // over a route, from the server at which it has left a leaf node connection
	ViaGateway       Via = 'g'
	ViaLeaf          Via = 'l' // from a leaf node to its hub
	ViaHub           Via = 'h' // from a hub to its leaf node
	// ViaEntry is ViaHub for an entry server that returns the message, for the groups of its own cluster only.
	ViaEntry Via = 'e'
)

const (
	// MaxTrail is the number of servers after which a message is not rerouted again.
	MaxTrail = 64
	// TrailHashSize is the length of a server's hash in a trail.
	TrailHashSize  = 6
	trailEntrySize = 1 + TrailHashSize
)

// A trail follows the groups of a queue list, before the other marks. No list of three or more groups repeats its last.
const (
	trailPrefix = "^"
	trailSuffix = " $ $"
)

// With appends a server to the trail.
func (t Trail) With(via Via, hash string) Trail { return append(append(t, byte(via)), hash...) }

// Full reports whether the trail takes no further server.
func (t Trail) Full() bool { return len(t) >= MaxTrail*trailEntrySize }

func (t Trail) hashAt(offset int) []byte { return t[offset+1 : offset+trailEntrySize] }

// LastVisit returns the position of a server's latest entry, or -1.
func (t Trail) LastVisit(hash string) int {
	for i := len(t) - trailEntrySize; i >= 0; i -= trailEntrySize {
		if string(t.hashAt(i)) == hash {
			return i / trailEntrySize
		}
	}
	return -1
}

// Has reports whether a server is in the trail.
func (t Trail) Has(hash string) bool { return t.LastVisit(hash) >= 0 }

// HasIdleHop reports whether the message has gone from one server to another, and has reached no new server since.
func (t Trail) HasIdleHop(from, to string) bool {
	for i := len(t) - trailEntrySize; i > 0 && t[:i].Has(string(t.hashAt(i))); i -= trailEntrySize {
		if string(t.hashAt(i-trailEntrySize)) == from && string(t.hashAt(i)) == to {
			return true
		}
	}
	return false
}

// Came reports whether the message has come to any server in a certain way.
func (t Trail) Came(via Via) bool {
	for i := 0; i < len(t); i += trailEntrySize {
		if Via(t[i]) == via {
			return true
		}
	}
	return false
}

// CrossedLeaf reports whether the message has crossed a leaf node connection, in either direction.
func (t Trail) CrossedLeaf() bool { return t.Came(ViaLeaf) || t.Came(ViaHub) || t.Came(ViaEntry) }

// ReturnsToHub reports whether the message has been on the side of the hub that the last server is a leaf node of.
func (t Trail) ReturnsToHub() bool {
	depth := 0 // in leaf node connections, below the topmost side so far
	for i := 0; i < len(t); i += trailEntrySize {
		switch Via(t[i]) {
		case ViaHub, ViaEntry:
			depth++
		case ViaLeaf:
			depth = max(depth-1, 0)
		}
	}
	return depth > 0
}

// MarkSize returns the number of bytes that [Trail.Append] adds.
func (t Trail) MarkSize() int {
	if len(t) == 0 {
		return 0
	}
	return len(" "+trailPrefix+trailSuffix) + len(t)
}

// Append appends the trail to a queue list. Neither may be empty.
func (t Trail) Append(queues []byte) []byte {
	return append(append(append(queues, " "+trailPrefix...), t...), trailSuffix...)
}

// CutTrail returns the trail of a queue list, or nil, and the list without it.
func CutTrail(queues []byte) (t Trail, rest []byte) {
	marked, found := bytes.CutSuffix(queues, []byte(trailSuffix))
	if !found {
		return nil, queues
	}
	space := bytes.LastIndexByte(marked, ' ')
	t, found = bytes.CutPrefix(marked[space+1:], []byte(trailPrefix))
	if !found || space < 0 || len(t) == 0 || len(t)%trailEntrySize != 0 {
		return nil, queues
	}
	return t, marked[:space]
}
