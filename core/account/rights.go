package account

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// The subjects that rights allow are not among those of CanPublish. They come with conditions that only a publish of
// the user itself can meet, so the server never sends to them on the user's behalf.

// ResolveRights returns the permissions of one user of the account, who is the holder of their rights. p may be nil,
// and is returned if it has no rights. It fails if a name has a placeholder, and user is empty.
func (a *Account) ResolveRights(p *auth.Permissions, user string, id *auth.Identity) (*auth.Permissions, error) {
	if p == nil || p.Rights == nil {
		return p, nil
	}
	resolved := p.WithClosedLists()
	resolved.Holder = auth.Holder{ID: jsrights.HolderID(a.name, id.Driver, id.User, id.Key), Domain: a.Domain()}
	resolved.Rights = slices.Clone(p.Rights)
	for i, right := range p.Rights {
		var err error
		resolved.Rights[i], err = right.ForUser(user)
		if err != nil {
			return nil, err
		}
	}
	return &resolved, nil
}

// HasRights reports whether the user has any right to a stream, a consumer or a bucket.
func (p *Permissions) HasRights() bool { return p != nil && p.rights != nil }

// JudgeByRights reports whether the rights allow a message on a subject that the deny list does not have. If isComplete
// is false, they do so only for the subject that MarkByRights returns.
func (p *Permissions) JudgeByRights(name []byte) (allowed, isComplete bool) {
	if !p.HasRights() || p.PublishDenied(name) {
		return false, false
	}
	return p.rights.Judge(subject.View(name))
}

// MarkByRights returns a subject with the marks that the stream's leader needs to apply the rights, or nil if they do
// not allow it. keepsDeliveries says that the user may not write to the deliver subject in the request.
func (p *Permissions) MarkByRights(name []byte, keepsDeliveries bool) []byte {
	if allowed, _ := p.JudgeByRights(name); !allowed {
		return nil
	}
	return p.rights.Marked(subject.View(name), keepsDeliveries)
}

// IsInbox reports whether a subject is an inbox of a user with rights: one of its own, or one that begins with _INBOX
// and that it may subscribe to.
func (p *Permissions) IsInbox(name []byte) bool {
	text := subject.View(name)
	return jsrights.IsReplyInbox(text) || strings.HasPrefix(text, "_INBOX") && p.ListsAllowSubscription(text, "")
}

// ListsAllowSubscription is CanSubscribe without the inboxes that come with rights. Those are safe only as the filter
// that a user has chosen: the subject of any other user's reply looks the same.
func (p *Permissions) ListsAllowSubscription(name, queue string) bool {
	return p == nil || p.subscribe.allows(name, queue) && !p.subscribe.denies(name, queue)
}

func (p *Permissions) allowsAsInbox(filter string) bool {
	return p.HasRights() && (jsrights.IsOwnInbox(filter) || jsrights.IsShortFilter(filter))
}

// IsShortInbox reports whether a subscription is allowed only as a short inbox, so that HidesFromShortInbox applies.
func (p *Permissions) IsShortInbox(filter, queue string) bool {
	return p.HasRights() && jsrights.IsShortFilter(filter) && !p.subscribe.allows(filter, queue)
}

// HidesFromShortInbox reports whether a message that matches an allowed subscription may be another client's reply.
func (p *Permissions) HidesFromShortInbox(filter, queue string, name []byte) bool {
	text := subject.View(name)
	return p.HasRights() && jsrights.IsBelowInbox(text) && !jsrights.IsShortInbox(text) &&
		p.IsShortInbox(filter, queue)
}
