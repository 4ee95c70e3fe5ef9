package state

import (
	"errors"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Permissions apply to the subject that a client has sent. A transform may retain the message under another one, and so
// does a Sparkplug certificate. The record then says only that it was renamed, because the transform may be a mask,
// which keeps the original subject out of the store. The server that has stored the record remembers that subject until
// it stops.

// retainedSource says who has published a retained message.
type retainedSource struct {
	user, subject string
	sent          string // "" unless it differs from subject
	hasWill       bool   // a late will of its client may have to replace the message
}

func (from retainedSource) isRenamed() bool { return from.sent != "" }

// renamedRecord is the subject that was sent for the retained record with a sequence.
type renamedRecord struct {
	sent string
	seq  uint64
}

func (r *retainedStore) noteRenamed(from retainedSource, seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	put(&r.renamed, from.subject, renamedRecord{from.sent, seq})
}

// forgetRenamedLocked follows the removal of a subject's records up to a sequence.
func (r *retainedStore) forgetRenamedLocked(subject string, upTo uint64) {
	if known, ok := r.renamed[subject]; ok && known.seq <= upTo {
		delete(r.renamed, subject)
	}
}

// sentSubject returns the subject on which the client has sent a message, or "" if that is unknown.
func (r *retainedStore) sentSubject(m *retainedMessage) string {
	if !header.Has(m.header, fieldRenamed) {
		return m.subject
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.renamed[m.subject]; known.seq == m.seq {
		return known.sent
	}
	return ""
}

// prune clears the messages that this server stored for a user who is no longer allowed to publish them.
func (r *retainedStore) prune(allowed func(user, subject string) bool) {
	a := r.account
	feed, err := r.current()
	if errors.Is(err, api.ErrStreamNotFound) { // an operator has deleted it, with all that could be cleared
		return
	}
	if err != nil {
		a.warnf("Unable to check the retained messages of account %q: %v", a.name, err)
		return
	}
	r.mu.Lock()
	list := feed.index.appendMatches(nil, ">")
	r.mu.Unlock()
	for _, m := range list {
		user := string(field(m.header, fieldUser))
		if user == "" || string(field(m.header, fieldNode)) != a.manager.node || allowed(user, r.sentSubject(m)) {
			continue
		}
		block := a.appendRetainedBlock(nil, retainedSource{subject: m.subject}, nil, 0, true)
		err := a.store(retainedPrefix+m.subject, withExpectedSequence(block, m.seq), nil)
		if err != nil && !conflict(err) {
			a.warnf("Unable to clear the retained message on %q in account %q: %v", m.subject, a.name, err)
		}
	}
}
