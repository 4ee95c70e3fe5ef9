package jetstream

import (
	"bytes"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Clients send the chunks of an object without waiting for acks, and repeat one that found no responders. After a
// change of leader it would be stored behind its successors, and an upload that reported success would be corrupt. So a
// write to an object store without a leader gets an error instead, which fails the upload.

const (
	objectSubjectPrefix = "$O."
	objectStreamPrefix  = "OBJ_"
)

// objectBucket returns the object store that a subject belongs to, if any.
func objectBucket(subject []byte) (bucket []byte, ok bool) {
	subject, ok = bytes.CutPrefix(subject, []byte(objectSubjectPrefix))
	if ok {
		bucket, _, ok = bytes.Cut(subject, []byte("."))
	}
	return bucket, ok
}

// refuseObjectWrite returns the response to a request that had no receiver, or nil for "no responders".
func (c *cluster) refuseObjectWrite(account string, subject []byte) []byte {
	bucket, ok := objectBucket(subject)
	if !ok {
		return nil
	}
	a := c.Meta.Lookup(account, objectStreamPrefix+string(bucket))
	if a == nil {
		return nil
	}
	return wire.NewPubAcks(a.Name, "").AppendError(nil, api.ErrClusterNotAvailable)
}

// notStored returns the response to a message that a change of leader has left unstored. See refusalGate.
func (p *publisher) notStored(m *engine.Message) broker.Outgoing {
	if _, ok := objectBucket(m.Subject); ok {
		return broker.Outgoing{Subject: m.Reply, Body: p.acks.AppendError(nil, api.ErrClusterNotAvailable)}
	}
	return broker.Outgoing{Subject: m.Reply, Header: noResponders}
}
