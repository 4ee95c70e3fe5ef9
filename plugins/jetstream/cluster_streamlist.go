package jetstream

import (
	"bytes"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/host/streamlist"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// listed describes a stream for the servers that must know its subjects.
func listed(a *meta.Assignment) streamlist.Stream {
	s := streamlist.Stream{
		Revision: a.Revision, Deleted: a.Deleted, ID: a.ID.String(), Account: a.Account, Name: a.Name,
	}
	if !a.Deleted {
		s.Subjects = a.Subjects
		s.Servers = a.Holders()
		mentions := func(key string) bool { return bytes.Contains(a.Config, []byte(key)) } // cheaper than decoding
		s.NoAck = mentions(`"no_ack":true`)
		s.Dormant = mentions(metakey.Origin) || mentions(metakey.Awaits)
	}
	return s
}

func (c *cluster) listAll() (streams []streamlist.Stream) {
	for _, a := range c.Meta.All() {
		if !a.Deleted {
			streams = append(streams, listed(a))
		}
	}
	return streams
}

// confirmList tells the servers without JetStream that they can rely on this server's list of streams.
func (c *cluster) confirmList() {
	if c.Meta.Current() {
		c.list.Heartbeat(c.locate(c.Meta.Servers()))
	}
}
