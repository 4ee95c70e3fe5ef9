package frame

import (
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

func account(r *fieldCodec, a *auth.Account) {
	r.text(1, &a.Name)
	r.text(2, &a.Label)
	r.texts(3, &a.Tags)
	r.timestamp(4, &a.Expires)
	integer(r, 5, &a.Limits.MaxConnections)
	integer(r, 6, &a.Limits.MaxSubscriptions)
	integer(r, 7, &a.Limits.MaxPayload)
	integer(r, 8, &a.Limits.MaxLeafnodes)
	optional(r, 9, &a.DefaultPermissions, permissions)
	r.texts(10, &a.Reserved)
	list(r, 11, &a.Exports, export)
	list(r, 12, &a.Imports, imported)
	list(r, 13, &a.Mappings, mapping)
	optional(r, 14, &a.Trace, trace)
	list(r, 15, &a.Streams, streamLimits)
}

func streamLimits(r *fieldCodec, l *auth.StreamLimits) {
	r.text(1, &l.Tier)
	integer(r, 2, &l.MaxMemory)
	integer(r, 3, &l.MaxStorage)
	integer(r, 4, &l.MaxStreams)
	integer(r, 5, &l.MaxConsumers)
	integer(r, 6, &l.MaxAckPending)
	integer(r, 7, &l.MaxStreamMemory)
	integer(r, 8, &l.MaxStreamStorage)
	r.flag(9, &l.BytesRequired)
}

func trace(r *fieldCodec, t *auth.Trace) {
	r.text(1, &t.Destination)
	integer(r, 2, &t.Sampling)
}

func export(r *fieldCodec, e *auth.Export) {
	r.flag(1, &e.Service)
	r.text(2, &e.Subject)
	integer(r, 3, &e.TokenPosition)
	r.flag(4, &e.Private)
	r.texts(5, &e.Signers)
	revocations(r, 6, &e.Revoked)
	integer(r, 7, &e.Response)
	integer(r, 8, &e.Threshold)
	optional(r, 9, &e.Latency, latency)
	r.flag(10, &e.AllowTrace)
}

func latency(r *fieldCodec, l *auth.Latency) {
	r.text(1, &l.Subject)
	integer(r, 2, &l.Sampling)
}

// revocation is one entry of Export.Revoked.
type revocation struct {
	account string
	at      time.Time
}

// revocations encodes or decodes Export.Revoked, sorted by account.
func revocations(r *fieldCodec, number uint16, v *map[string]time.Time) {
	var entries []revocation
	for _, name := range slices.Sorted(maps.Keys(*v)) {
		entries = append(entries, revocation{name, (*v)[name]})
	}
	list(r, number, &entries, func(r *fieldCodec, e *revocation) {
		r.text(1, &e.account)
		r.timestamp(2, &e.at)
	})
	if !r.reading {
		return
	}
	*v = nil
	if len(entries) > 0 {
		*v = make(map[string]time.Time, len(entries))
	}
	for _, e := range entries {
		(*v)[e.account] = e.at
	}
}

func imported(r *fieldCodec, i *auth.Import) {
	r.flag(1, &i.Service)
	r.text(2, &i.Account)
	r.text(3, &i.Subject)
	r.text(4, &i.To)
	r.text(5, &i.Prefix)
	r.flag(6, &i.Share)
	r.flag(7, &i.AllowTrace)
	optional(r, 8, &i.Activation, activation)
}

func activation(r *fieldCodec, a *auth.Activation) {
	r.text(1, &a.Signer)
	r.text(2, &a.Subject)
	r.timestamp(3, &a.Issued)
	r.timestamp(4, &a.Expires)
}

func mapping(r *fieldCodec, m *auth.Mapping) {
	r.text(1, &m.Source)
	list(r, 2, &m.Destinations, destination)
}

func destination(r *fieldCodec, d *auth.Destination) {
	r.text(1, &d.Subject)
	integer(r, 2, &d.Weight)
	r.text(3, &d.Cluster)
}

func saved(r *fieldCodec, s *auth.Saved) {
	r.text(1, &s.Account)
	r.flag(2, &s.Skipped)
	r.flag(3, &s.Changed)
}

func kept(r *fieldCodec, k *auth.Kept) {
	r.text(1, &k.Account)
	fixed(r, 2, k.Sum[:])
}

// fixed encodes or decodes a byte field of fixed length.
func fixed(r *fieldCodec, number uint16, v []byte) {
	written := v
	r.bytes(number, &written)
	if !r.reading {
		return
	}
	if len(written) != len(v) && written != nil {
		r.fail("%d bytes, expected %d", len(written), len(v))
		return
	}
	clear(v)
	copy(v, written)
}

func deleted(r *fieldCodec, d *auth.Deleted) {
	r.text(1, &d.By)
	r.texts(2, &d.Accounts)
	integer(r, 3, &d.Failed)
}
