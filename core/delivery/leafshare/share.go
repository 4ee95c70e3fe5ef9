package leafshare

import (
	"strings"

	"github.com/trellismq/trellis/internal/base/accounthash"
)

const entryGroupPrefix = "_sys_leaf_"

// OtherGroups begins the queue list of a renamed message that an entry server reroutes to its hub, because it lacks a
// route. It stands for the groups on the other servers of the leaf cluster, except for those that follow in the list.
const OtherGroups = entryGroupPrefix + "others"

// IsEntryGroup reports whether a queue group has the name of an entry group, which no client may join.
func IsEntryGroup(queue string) bool { return strings.HasPrefix(queue, entryGroupPrefix) }

// EntryGroup returns the name of the entry group of a leaf cluster's connections between two accounts.
func EntryGroup(cluster, localAccount, remoteAccount string) string {
	return entryGroupPrefix + accounthash.Of(cluster+" "+localAccount+" "+remoteAccount)
}

// Share is the part of a message's delivery that falls to this server. Zero is the usual delivery of its source.
type Share uint8

// The parts of a share. NumShares exceeds every combination.
const (
	NoPlain       Share = 1 << iota // the plain subscribers get another copy
	NoImports                       // another server runs the service imports
	ClusterGroups                   // the queue groups of the whole cluster are served from here
	ClusterPlain                    // and so are its plain subscribers
	Rerouted                        // another server has found no queue member, so those of this server come first
	Rerouting                       // this server has found none, and only other servers get the message
	NumShares
)

// Entry says which copy of a message from a leaf node connection serves the queue groups of a new subject.
type Entry uint8

// The choices.
const (
	EntryNone      Entry = iota // the hub has chosen no entry server, so each copy keeps the groups that it names
	EntryHere                   // this copy
	EntryElsewhere              // another copy
)

// Arrival is what decides the share of a message from a leaf node connection if that is renamed.
type Arrival struct {
	Entry  Entry
	Random Random
	Alone  bool // the subject has no entry group
}

// Random says what draws the subject of a message at random. A later value takes precedence.
type Random uint8

// The sources.
const (
	RandomNone      Random = iota
	RandomTransform        // it draws, but every outcome keeps this subject
	RandomMapping          // a weighted mapping, or a transform whose weights or draws act as one
)

// NoteRandom records a further source of random subjects.
func (a *Arrival) NoteRandom(r Random) { a.Random = max(a.Random, r) }
