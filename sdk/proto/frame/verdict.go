package frame

import (
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/internal/subjectlists"
)

func verdict(r *fieldCodec, v *auth.Verdict) {
	integer(r, 1, &v.Outcome)
	optional(r, 2, &v.Identity, identity)
	integer(r, 3, &v.Reason)
	r.text(4, &v.Detail)
	r.text(5, &v.Account)
	r.text(6, &v.Missing)
	r.text(7, &v.Notice)
}

func identity(r *fieldCodec, id *auth.Identity) {
	r.text(1, &id.User)
	r.text(2, &id.Name)
	r.flag(3, &id.Renamed)
	r.text(4, &id.Account)
	optional(r, 5, &id.Permissions, permissions)
	integer(r, 6, &id.Limits.MaxPayload)
	integer(r, 7, &id.Limits.MaxSubscriptions)
	r.timestamp(8, &id.Expires)
	r.texts(9, &id.Tags)
	r.text(10, &id.Issuer)
	r.flag(11, &id.Bearer)
	r.flag(12, &id.Delegated)
	r.text(13, &id.Key)
	r.text(14, &id.Proof)
	integer(r, 15, &id.Generation)
	r.text(16, &id.Driver)
}

func permissions(r *fieldCodec, p *auth.Permissions) {
	if !r.reading && p.Rights != nil {
		p = new(p.WithClosedLists())
	}
	nested(r, 1, &p.Publish, subjects)
	nested(r, 2, &p.Subscribe, subjects)
	optional(r, 3, &p.Responses, responses)
	list(r, 4, &p.Rights, right)
}

func right(r *fieldCodec, v *auth.Right) {
	r.text(1, (*string)(&v.Kind))
	r.text(2, &v.Name)
	r.text(3, (*string)(&v.Access))
}

// subjects encodes or decodes auth.Subjects. Field 3 distinguishes an empty Allow, which permits nothing, from a nil
// one, which permits everything.
func subjects(r *fieldCodec, s *auth.Subjects) {
	w := subjectlists.Encode(*s)
	r.texts(1, &w.Allow)
	r.texts(2, &w.Deny)
	r.flag(3, &w.Nothing)
	r.texts(4, &w.Authorize)
	r.texts(5, &w.AllowTopics)
	r.texts(6, &w.DenyTopics)
	r.flag(7, &w.DenyFallback)
	if r.reading {
		*s = w.Decode()
	}
}

func responses(r *fieldCodec, s *auth.Responses) {
	integer(r, 1, &s.Max)
	integer(r, 2, &s.Expires)
}
