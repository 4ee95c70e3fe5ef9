package jetstream

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// A snapshot has the messages as they are stored. So a user gets none of a stream whose messages a transform would
// change or withhold on their way to that user.

// snapshotMasks are the transforms that cover a requester, and allow no snapshots.
type snapshotMasks []snapshotMask

type snapshotMask struct {
	*config.Transform
	name string // as the requester's account knows it
}

// driversThatHideNothing only delay messages, or add to them.
var driversThatHideNothing = []string{"ratelimit", "identity"}

// connectionTypesOf has the types for which the type in a client's info can stand.
var connectionTypesOf = map[string][]auth.ConnectionType{
	"nats": {auth.Standard, auth.InProcess}, "websocket": {auth.WebSocket}, "mqtt": {auth.MQTT, auth.MQTTWS},
	"module": {auth.Module},
}

// snapshotMasks returns those of the request's client. If its type is unknown, as behind a leaf node, the kinds of a
// transform do not exempt it.
func (r *request) snapshotMasks() (masks snapshotMasks) {
	client := r.clientInfo()
	if isAdminSocket(client) {
		return nil
	}
	types := connectionTypesOf[client.Type]
	add := func(hook transform.Hooks, account string) {
		for _, t := range r.js.transformsOf(account) {
			if hidesMessages(t, hook, types) && !t.AllowSnapshots {
				masks = append(masks, snapshotMask{t, localName(t, client.Account)})
			}
		}
	}
	add(transform.OnDeliver, client.Account)
	importer := client.Account
	if importer == r.accountName && types == nil { // only a header tells, which can add masks but remove none
		importer = r.requesterAccount()
		add(transform.OnDeliver, importer)
	}
	if importer != r.accountName {
		add(transform.OnExport, r.accountName)
	}
	return masks
}

// hidesMessages reports whether a transform may keep data from a reader of one of the types. nil stands for any.
func hidesMessages(t *config.Transform, hook transform.Hooks, types []auth.ConnectionType) bool {
	isCovered := func(own auth.ConnectionType) bool { return slices.Contains(t.Kinds, string(own)) }
	coversType := len(t.Kinds) == 0 || types == nil || slices.ContainsFunc(types, isCovered)
	return coversType && slices.Contains(t.On, hook.String()) && !slices.Contains(driversThatHideNothing, t.Driver)
}

// checkStream refuses a stream whose subjects a mask selects. checkMessage finds what the subjects do not tell.
func (masks snapshotMasks) checkStream(s *stream) error {
	for _, m := range masks {
		if m.selectsIn(s) {
			return m.refusal()
		}
	}
	return nil
}

// selectsIn reports whether the subjects of a stream, or of its messages, show that the mask selects some.
func (m snapshotMask) selectsIn(s *stream) bool {
	isStored := len(m.Except) == 0 && len(s.engine.LastMatching(m.Subjects, 1, s.engine.State().Last, 1)) > 0
	return isStored || slices.ContainsFunc(s.Config().Subjects, m.selectsSome)
}

// checkMessage refuses a message that a mask selects by its subject, by one that it was copied from, or by that of a
// message inside it.
func (masks snapshotMasks) checkMessage(name, block []byte, inside [][]byte) error {
	origins := slices.Concat(origin.Of(name, block), inside)
	for _, m := range masks {
		if m.selects(name) || slices.ContainsFunc(origins, m.selects) {
			return m.refusal()
		}
	}
	return nil
}

func (m snapshotMask) selects(name []byte) bool {
	matches := func(pattern string) bool { return subject.Matches(pattern, name) }
	return slices.ContainsFunc(m.Subjects, matches) && !slices.ContainsFunc(m.Except, matches)
}

// selectsSome reports whether the mask may select a subject of a pattern.
func (m snapshotMask) selectsSome(pattern string) bool {
	return slices.ContainsFunc(m.Subjects, func(own string) bool {
		excepts := func(except string) bool {
			return subject.SubsetOf(pattern, except) || subject.SubsetOf(own, except)
		}
		return subject.Intersects(own, pattern) && !slices.ContainsFunc(m.Except, excepts)
	})
}

func (m snapshotMask) refusal() error {
	return refuseSnapshot(fmt.Sprintf("it would have the messages that the transform %q hides from this user; "+
		"to allow that, add `allow_snapshots: true` to the transform, or deploy it with --allow_snapshots", m.name))
}

func refuseSnapshot(reason string) error {
	refusal := *api.ErrStreamSnapshot
	refusal.Status = 400 // no retry helps
	refusal.Description = "snapshot failed: " + reason
	return &refusal
}
