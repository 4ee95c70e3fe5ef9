package online

import (
	"bytes"
	"strconv"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

const (
	// maxRepublishers bounds the names that are remembered from the headers of one stream.
	maxRepublishers = 1 << 10
	// recentIDs is how many of its newest message IDs are remembered, at least, of a stream with sources.
	recentIDs = 1 << 12
)

// observations are what the messages of an original have told about it. They outlast the messages.
type observations struct {
	readTo uint64 // the highest sequence that has been read or found missing
	unseen uint64 // the highest sequence that was gone before it could be read

	sourced      map[string]sourcePosition // by the key in the newest Nats-Stream-Source header of each source
	proven       map[string]sourcePosition // by link; see [link.examine]
	tails        map[string]tail           // by link
	republishers map[string]bool           // the names in the Nats-Stream headers of republished messages
	ids          [2]map[string]bool        // the newest message IDs, and those before them

	largest int // bytes of a message
	rollups bool
}

// sourcePosition says how far a stream had copied a source when it ended at seq.
type sourcePosition struct {
	seq, upstreamSeq uint64
	time             int64 // of the message seq in Unix nanoseconds, or 0 if no message shows the position
}

// parseSourceHeader returns the upstream sequence in a Nats-Stream-Source header, and the key of its source; see
// transfer.PrepareRequest.
func parseSourceHeader(value []byte) (key string, seq uint64, ok bool) {
	fields := bytes.SplitN(value, []byte(" "), 5)
	if len(fields) < 2 {
		return "", 0, false
	}
	key = string(fields[0])
	if len(fields) >= 4 {
		key += " " + string(fields[2]) + " " + string(fields[3])
	}
	seq, err := strconv.ParseUint(string(fields[1]), 10, 64)
	return key, seq, err == nil
}

// passOver records that a read has found no further message up to a sequence.
func (o *observations) passOver(last uint64) {
	if last > o.readTo {
		o.readTo, o.unseen = last, last
	}
}

// observe records a message. Reads must not leave out sequences above readTo.
func (c *streamCopy) observe(m *transfer.Message) {
	c.passOver(m.Seq - 1)
	c.readTo = max(c.readTo, m.Seq)
	c.largest = max(c.largest, m.Size())
	if len(m.Header) == 0 {
		return
	}
	c.rollups = c.rollups || len(header.Get(m.Header, "Nats-Rollup")) > 0
	name, source := header.Get(m.Header, "Nats-Stream"), header.Get(m.Header, "Nats-Stream-Source")
	republished := len(name) > 0 && len(source) == 0 && len(header.Get(m.Header, "Nats-Last-Sequence")) > 0
	if republished && !c.republishers[string(name)] && len(c.republishers) < maxRepublishers {
		put(&c.republishers, string(name), true)
	}
	if len(c.original.config.Sources) == 0 {
		return
	}
	if id := header.Get(m.Header, "Nats-Msg-Id"); len(id) > 0 {
		c.noteID(string(id))
	}
	key, seq, ok := parseSourceHeader(source)
	if ok && c.sourced[key].seq <= m.Seq {
		put(&c.sourced, key, sourcePosition{m.Seq, seq, m.Time})
	}
}

func (o *observations) noteID(id string) {
	if len(o.ids[0]) >= recentIDs {
		o.ids = [2]map[string]bool{nil, o.ids[0]}
	}
	put(&o.ids[0], id, true)
}

// hasRecentID reports whether one of the stream's newest messages has had an ID.
func (o *observations) hasRecentID(id string) bool { return o.ids[0][id] || o.ids[1][id] }

// mayHaveHadID is hasRecentID, but also true if some of the stream's IDs are not known.
func (o *observations) mayHaveHadID(id string) bool {
	return o.unseen > 0 || o.ids[1] != nil || o.hasRecentID(id)
}

// put sets an entry of a map that may be nil.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	(*m)[key] = value
}
