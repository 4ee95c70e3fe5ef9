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
			if refusesSnapshots(t, hook, types) {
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

func refusesSnapshots(t *config.Transform, hook transform.Hooks, types []auth.ConnectionType) bool {
	isCovered := func(own auth.ConnectionType) bool { return slices.Contains(t.Kinds, string(own)) }
	coversType := len(t.Kinds) == 0 || types == nil || slices.ContainsFunc(types, isCovered)
	return coversType && slices.Contains(t.On, hook.String()) && !t.AllowSnapshots &&
		!slices.Contains(driversThatHideNothing, t.Driver)
}

// checkStream refuses a stream whose subjects a mask selects. checkMessage finds what the subjects do not tell.
func (masks snapshotMasks) checkStream(s *stream) error {
	for _, m := range masks {
		isStored := len(m.Except) == 0 && len(s.engine.LastMatching(m.Subjects, 1, s.engine.State().Last, 1)) > 0
		if isStored || slices.ContainsFunc(s.Config().Subjects, m.selectsSome) {
			return m.refusal()
		}
	}
	return nil
}

// checkMessage refuses a message that a mask selects by its subject, or by one that it was copied from.
func (masks snapshotMasks) checkMessage(name, block []byte) error {
	origins := origin.Of(name, block)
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
	refusal := *api.ErrStreamSnapshot
	refusal.Status = 400 // no retry helps
	refusal.Description = fmt.Sprintf("snapshot failed: it would have the messages that the transform %q hides from "+
		"this user; to allow that, add `allow_snapshots: true` to the transform, or deploy it with --allow_snapshots",
		m.name)
	return &refusal
}
