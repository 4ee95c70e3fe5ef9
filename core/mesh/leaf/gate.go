package leaf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	apiPrefix    = "$JS.API."
	jetStreamAPI = apiPrefix + ">"
	ackPrefix    = "$JS.ACK."
)

// jetStreamSubjects stay on their side, so that each side's clients use their own JetStream.
var jetStreamSubjects = []string{jetStreamAPI, "$KV.>", "$OBJ.>"}

func (j *JetStream) shares(account string) bool { return slices.Contains(j.Shared, account) }

// mayAskForAPI reports whether a spoke may send its JetStream requests to the hub unchanged. It does if it has no
// JetStream and its default domain is empty. A nats-server does not say whether it is, and otherwise sends none.
func mayAskForAPI(hasJetStream, isTrellis, sharesAPI bool) bool {
	return !hasJetStream && (sharesAPI || !isTrellis)
}

// denied returns the subjects of an account that must not cross in each direction.
func (j *JetStream) denied(account string, system bool) (outbound, inbound []string) {
	if system {
		inbound = j.Private
	}
	if !j.shares(account) {
		inbound = slices.Concat(inbound, jetStreamSubjects)
	}
	outbound = inbound
	if j.Enabled && j.Domain != "" && !slices.Contains(j.Forwarded, account) {
		outbound = append(slices.Clip(outbound), "$JS."+j.Domain+".API.>")
	}
	return outbound, inbound
}

// isControlSubject reports whether interest in a subject crosses whatever the permissions say.
func isControlSubject(name string) bool {
	return strings.HasPrefix(name, loopPrefix) || strings.HasPrefix(name, "_GR_.")
}

// isServerReply reports whether a subject is a reply that a server made up, which a user's permissions cannot name.
func isServerReply(name string) bool {
	return strings.HasPrefix(name, "_R_.") || strings.HasPrefix(name, ackPrefix)
}

// deniedAcks returns the entries of a deny list that name acknowledgements. Wider ones, such as ">", do not apply to
// them, as in nats-server.
func deniedAcks(deny []string) []string {
	return slices.DeleteFunc(slices.Clone(deny), func(entry string) bool {
		return !strings.HasPrefix(entry, ackPrefix)
	})
}

// withoutGatewayPrefix returns the reply subject inside "_GR_.cluster.server.reply", or name.
func withoutGatewayPrefix(name string) string {
	if parts := strings.SplitN(name, ".", 4); len(parts) == 4 && parts[0] == "_GR_" {
		return parts[3]
	}
	return name
}

// filter is an allow list and a deny list. The zero value allows everything.
type filter struct {
	lists    auth.Subjects
	compiled *account.Permissions
	except   *filter // if set, what it allows passes although the lists deny it
	// plainEntry lets an entry group have the subjects of plain subscriptions, unless a deny entry names it. It only
	// marks one of the copies that those get anyway.
	plainEntry bool
}

func newFilter(lists auth.Subjects) (f filter, err error) {
	f.lists = lists
	if lists.Allow != nil || len(lists.Deny) > 0 {
		f.compiled, err = account.Compile(&auth.Permissions{Subscribe: lists})
	}
	return f, err
}

// allows reports whether a literal subject passes.
func (f *filter) allows(name, queue string) bool {
	if f.plainEntry && leafshare.IsEntryGroup(queue) && f.compiled.CanSubscribe(name, "") {
		return !f.compiled.DeliveryDenied([]byte(name), queue)
	}
	return f.compiled.CanSubscribe(name, queue) || f.except != nil && f.except.allows(name, queue)
}

// seemsAllowed reports whether a literal subject begins with $ and matches a topic wildcard. INFO can announce such an
// entry only as a plain subject, so the other side cannot know that it does not pass.
func (f *filter) seemsAllowed(name string) bool {
	matches := func(entry string) bool { return subject.SubsetOf(name, entry) }
	return strings.HasPrefix(name, "$") && slices.ContainsFunc(f.lists.TopicWildcards, matches)
}

// allowsAll reports whether every subject of a pattern passes.
func (f *filter) allowsAll(pattern string) bool {
	passes := f.compiled.CanSubscribe(pattern, "") && !f.compiled.NeedsDeliveryFilter(pattern, "") &&
		!f.compiled.HidesDollarSubjects(pattern, "")
	return passes || f.except != nil && f.except.allowsAll(pattern)
}

// allowsSome reports whether a subscription may match a subject that passes.
func (f *filter) allowsSome(name, queue string) bool {
	if f.compiled == nil || !subject.HasWildcard(name) {
		return f.allows(name, queue)
	}
	overlaps := func(entry string) bool {
		if name[0] == '$' && slices.Contains(f.lists.TopicWildcards, entry) {
			return false
		}
		pattern, _, _ := strings.Cut(entry, " ") // a queue group may follow
		return subject.Intersects(pattern, name)
	}
	covers := func(entry string) bool { return subject.SubsetOf(name, entry) }
	if f.except != nil && slices.ContainsFunc(f.except.lists.Allow, covers) {
		return f.except.allowsSome(name, queue)
	}
	return (f.lists.Allow == nil || slices.ContainsFunc(f.lists.Allow, overlaps)) &&
		!slices.ContainsFunc(f.lists.Deny, covers)
}

// gate decides which subjects cross a connection. It is immutable once it is in use.
type gate struct {
	// userSends and userReceives are the permissions of the other side, if it has logged in here.
	userSends, userReceives filter
	userAcks                filter
	acks                    ackRules
	userRights              rights.Set           // those of userSends, without what withCopies adds
	holder                  *account.Permissions // nil unless that user has rights to streams or buckets
	byRights                filter               // covers the subjects of those rights, and more
	responses               *responses           // nil without allow_responses
	// grantedSend and grantedReceive are the permissions of this side, if it has logged in there.
	grantedSend, grantedReceive filter
	// outbound and inbound are the deny lists of the remote and of JetStream.
	outbound, inbound filter
	copies            copyRules
	// offersAPI is set if API requests may come in although the account does not share the API on this side.
	offersAPI bool
	// isUpdate is set if the connection has had other permissions, by which the other side may still have acted.
	isUpdate bool
}

// gateRules are the lists from which a gate is made.
type gateRules struct {
	user                      *auth.Permissions // may be nil
	userName                  string
	imports, exports          *peerproto.Subjects
	denyOutbound, denyInbound []string
	extended                  bool // the connection extends the JetStream domain
	// offersAPI is set if the other side is a spoke that may use this side's JetStream API.
	offersAPI bool
	// plainEntry is set if the other side has announced that extension.
	plainEntry bool
}

// denyAsIn sets the deny lists to those of a remote, which the other side has bound to remoteAccount.
func (r *gateRules) denyAsIn(remote *Remote, remoteAccount string) error {
	names := accounthash.Names{Own: remote.Account, LeafRemote: remoteAccount}
	var exportsErr, importsErr error
	r.denyOutbound, exportsErr = names.ReplaceAll(remote.DenyExports)
	r.denyInbound, importsErr = names.ReplaceAll(remote.DenyImports)
	return errors.Join(exportsErr, importsErr)
}

func (l *link) newGate(a *account.Account, r gateRules) (*gate, error) {
	m := l.manager
	g := new(gate)
	user := effectivePermissions(r.user)
	if user.Responses != nil {
		g.responses = newResponses(l.conn, m.clock, *user.Responses)
	}
	g.acks = ackRules{account: a.Name(), user: r.userName}
	if !m.options.Load().Clustered {
		g.acks.deliveries = &m.deliveries
	}
	jetStream := &m.options.Load().JetStream
	outbound, inbound := jetStream.denied(a.Name(), m.isSystem(a))
	g.offersAPI = r.offersAPI && !r.extended && !m.isSystem(a) && !jetStream.shares(a.Name())
	if m.config.LocalSubjects != nil && !r.extended {
		outbound = slices.Concat(outbound, m.config.LocalSubjects(a.Name()))
	}
	reserved := a.Permits(new(auth.Permissions)).Publish.Deny
	filters, err := g.setUser(user)
	if err != nil {
		return nil, err
	}
	filters[&g.grantedSend] = listsOf(r.exports)
	filters[&g.grantedReceive] = listsOf(r.imports)
	filters[&g.outbound] = auth.Subjects{Deny: slices.Concat(outbound, r.denyOutbound)}
	filters[&g.inbound] = auth.Subjects{Deny: slices.Concat(inbound, reserved, r.denyInbound)}
	filters[&g.copies.outbound] = auth.Subjects{Deny: r.denyOutbound}
	filters[&g.copies.inbound] = auth.Subjects{Deny: r.denyInbound}
	if r.extended {
		crossing := m.extendedSubjects(a)
		g.outbound.except = new(filter)
		g.inbound.except = new(filter)
		filters[g.outbound.except] = auth.Subjects{Allow: crossing, Deny: r.denyOutbound}
		filters[g.inbound.except] = auth.Subjects{Allow: crossing, Deny: slices.Concat(reserved, r.denyInbound)}
	}
	if g.offersAPI {
		g.inbound.except = new(filter)
		filters[g.inbound.except] = auth.Subjects{
			Allow: []string{jetStreamAPI}, Deny: slices.Concat(reserved, r.denyInbound),
		}
	}
	g.userReceives.plainEntry = true
	g.grantedReceive.plainEntry = r.plainEntry
	return g, g.setLists(l, filters)
}

// setUser applies the permissions of the other side's user, and returns the lists of the filters that follow from them.
func (g *gate) setUser(user auth.Permissions) (filters map[*filter]auth.Subjects, err error) {
	g.userRights = rights.Of(user.Publish)
	g.holder = nil
	if len(user.Rights) > 0 {
		g.holder, err = account.Compile(&user)
	}
	return map[*filter]auth.Subjects{
		&g.userSends: withCopies(user.Publish), &g.userReceives: withCopies(withRights(user).Subscribe),
		&g.userAcks: {Deny: deniedAcks(user.Publish.Deny)},
		&g.byRights: {Allow: append([]string{}, jsrights.New(user.Rights, user.Holder).Patterns()...)},
	}, err
}

// withRights returns lists that also cover all that a user's rights allow. They cover more, which this side drops.
func withRights(user auth.Permissions) auth.Permissions {
	if held := jsrights.New(user.Rights, user.Holder); held != nil {
		user.Publish.Allow = slices.Concat(user.Publish.Allow, held.Patterns())
		user.Subscribe.Allow = slices.Concat(user.Subscribe.Allow, []string{jsrights.InboxPrefix + ">"})
	}
	return user
}

// setLists compiles the lists of some filters of a gate that is not in use yet.
func (g *gate) setLists(l *link, filters map[*filter]auth.Subjects) error {
	for f, lists := range filters {
		compiled, err := newFilter(lists)
		if err != nil {
			return fmt.Errorf("invalid leafnode permissions: %w", err)
		}
		f.lists = compiled.lists
		f.compiled = compiled.compiled
	}
	g.initCopyRules(l)
	return nil
}

// effectivePermissions returns p, which may be nil, with the empty allow list that allow_responses implies.
func effectivePermissions(p *auth.Permissions) (effective auth.Permissions) {
	if p != nil {
		effective = *p
	}
	if effective.Responses != nil && effective.Publish.Allow == nil {
		effective.Publish.Allow = []string{}
	}
	return effective
}

func listsOf(s *peerproto.Subjects) auth.Subjects {
	if s == nil {
		return auth.Subjects{}
	}
	return auth.Subjects{Allow: s.Allow, Deny: s.Deny}
}

// announcedLists returns the INFO form of one direction. INFO cannot carry an empty allow list.
func announcedLists(s auth.Subjects) *peerproto.Subjects {
	if s.Allow != nil && len(s.Allow) == 0 {
		s.Deny = []string{">"}
	}
	return peerproto.SubjectsOf(s)
}

// MaySend implements [delivery.LeafGate].
func (g *gate) MaySend(wire []byte, queue string) bool {
	name := withoutGatewayPrefix(subject.View(wire))
	plain, isMarked := jsrights.Unmark(name)
	return g.letsOut(name, queue) && (!isMarked || g.letsOut(plain, queue))
}

func (g *gate) letsOut(name, queue string) bool {
	return g.outbound.allows(name, queue) && g.userReceives.allows(name, queue) &&
		(g.grantedSend.allows(name, "") || isServerReply(name)) && originalsPass(name, &g.copies.sending)
}

// HasDenyList implements [delivery.LeafGate].
func (g *gate) HasDenyList() bool {
	return len(g.copies.outbound.lists.Deny) > 0 || len(g.userReceives.lists.Deny) > 0
}

// Denies implements [delivery.LeafGate]. The deny list of JetStream does not apply: it keeps requests on their side, so
// that buckets can be watched or mirrored instead.
func (g *gate) Denies(stored []byte) bool {
	return g.copies.outbound.compiled.DeliveryDenied(stored, "") || g.userReceives.compiled.DeliveryDenied(stored, "")
}

// HiddenSubjects implements [delivery.LeafGate].
func (g *gate) HiddenSubjects() []string {
	return append(g.copies.outbound.compiled.HiddenSubjects(), g.userReceives.compiled.HiddenSubjects()...)
}

// MayReceive implements [delivery.LeafGate]. The caller has removed one gateway prefix. Another server would remove a
// second one, and deliver on a subject that bypasses the permissions.
func (g *gate) MayReceive(wire []byte) bool {
	name := subject.View(wire)
	plain, isMarked := jsrights.Unmark(name)
	isAllowed := g.userSends.allows(name, "") && (!isMarked || g.userSends.allows(plain, ""))
	return (isAllowed || g.needsNoPermission(plain)) && g.LetsIn(wire)
}

// LetsIn implements [delivery.LeafGate].
func (g *gate) LetsIn(wire []byte) bool {
	name := subject.View(wire)
	plain, isMarked := jsrights.Unmark(name)
	return !strings.HasPrefix(name, "_GR_.") && g.inbound.allows(name, "") &&
		(!isMarked || g.inbound.allows(plain, "")) && originalsPass(name, &g.copies.receiving)
}

// Holder implements [delivery.LeafGate].
func (g *gate) Holder() *account.Permissions { return g.holder }

// needsNoPermission reports whether the other side may publish on a subject that its permissions do not allow.
func (g *gate) needsNoPermission(name string) bool {
	if g.holder != nil && strings.HasPrefix(name, ackPrefix) { // its rights say which consumers it may use
		return false
	}
	return isServerReply(name) && g.userAcks.allows(name, "") && g.mayAcknowledge(name)
}

// MayReceiveAll implements [delivery.LeafGate].
func (g *gate) MayReceiveAll(pattern string) bool {
	return g.inbound.allowsAll(pattern) && g.userSends.allowsAll(pattern)
}

// MayPublishEverything implements [delivery.LeafGate].
func (g *gate) MayPublishEverything() bool { return g.userSends.compiled == nil }

// MayJoin implements [delivery.LeafGate].
func (g *gate) MayJoin(name []byte, group string) bool {
	return g.grantedReceive.allows(subject.View(name), group)
}

// UserRights implements [delivery.LeafGate].
func (g *gate) UserRights() rights.Set { return g.userRights }

// MayPresent implements [delivery.LeafGate]. The deny lists do not apply: they keep buckets and subjects from being
// published across the connection, so that they can be watched or mirrored instead.
func (g *gate) MayPresent(stored []byte) bool { return g.userSends.allows(subject.View(stored), "") }

// TracksReplies implements [delivery.LeafGate].
func (g *gate) TracksReplies() bool { return g.responses != nil }

// Sending implements [delivery.LeafGate].
func (g *gate) Sending(reply []byte) {
	g.noteDelivery(subject.View(reply))
	if g.needsResponsePermit(reply) {
		g.responses.permit(string(reply), g.responses.max)
	}
}

// SendingTrace implements [delivery.LeafGate]. Each server of the other side responds with an event of its own.
func (g *gate) SendingTrace(destination []byte) {
	if g.needsResponsePermit(destination) {
		g.responses.permit(string(destination), maxTraceEvents)
	}
}

// needsResponsePermit reports whether only allow_responses lets the other side publish on a subject.
func (g *gate) needsResponsePermit(reply []byte) bool {
	name := subject.View(reply)
	return g.responses != nil && subject.ValidPublish(name) && !isControlSubject(name) &&
		g.inbound.allows(name, "") && !g.MayReceive(reply)
}

// maySendSome reports whether the other side's interest can ever be served.
func (g *gate) maySendSome(name, queue string) bool {
	return g.outbound.allowsSome(name, queue) && g.userReceives.allowsSome(name, queue) &&
		(g.grantedSend.allowsSome(name, "") || isServerReply(name)) && offerPasses(name, &g.copies.sending)
}

// mayReceiveSome reports whether this side's interest can ever be served.
func (g *gate) mayReceiveSome(name, queue string) bool {
	if g.offersAPI && name != jetStreamAPI && strings.HasPrefix(name, apiPrefix) {
		return false // the whole API is announced, so a spoke need not learn of each stream and consumer
	}
	isAllowed := g.userSends.allowsSome(name, "") || g.holder != nil && g.byRights.allowsSome(name, "")
	return g.inbound.allowsSome(name, "") && g.grantedReceive.allowsSome(name, queue) &&
		(isAllowed || isServerReply(name)) && offerPasses(name, &g.copies.receiving)
}
