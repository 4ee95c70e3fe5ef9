package state

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/sdk/auth"
)

// storedWill is a will after mappings, permissions and transforms, so that any server can publish it as it is.
type storedWill struct {
	Messages []willMessage `json:"msgs"`
	QoS      uint8         `json:"qos,omitempty"`
	Retain   bool          `json:"retain,omitempty"`
	Expiry   uint32        `json:"expiry,omitempty"`
	User     string        `json:"user,omitempty"`
	Due      time.Time     `json:"due"`
	// Listed is set if the configuration has its user.
	Listed *listing `json:"listed,omitempty"`
	// Decided is set if an authorizer has allowed a will that is stored with its session.
	Decided *question `json:"decided,omitempty"`
	// Publications are sent with the will, even if no message remains of it.
	Publications []willPublications `json:"publications,omitempty"`
	// Masks are those that it has passed. It is nil in the record of an earlier release.
	Masks []string `json:"masks,omitzero"`
	// ID lets streams drop a second copy. It is also the release token of the will's connection, if that has one.
	ID    string        `json:"id,omitempty"`
	Delay time.Duration `json:"delay,omitempty"`

	subject []byte // after mappings and before transforms; see mayPublishWill
}

// listing says whose configuration has allowed a will.
type listing struct {
	Cluster string `json:"cluster"` // see Config.Cluster
	Subject string `json:"subject"`
}

// question says whose authorizers have allowed a will, and what they were asked.
type question struct {
	Cluster string        `json:"cluster"` // see Config.Cluster
	Request *auth.Request `json:"request"`
}

type willMessage struct {
	Subject string `json:"subject"`
	Reply   string `json:"reply,omitempty"`
	Header  []byte `json:"hdrs"`
	Payload []byte `json:"payload,omitempty"`
}

// Mapped implements the Observer of package delivery.
func (w *storedWill) Mapped(subject []byte) { w.subject = bytes.Clone(subject) }

// Publishing implements the Observer of package delivery. It keeps the message instead of delivering it.
func (w *storedWill) Publishing(m *contract.Message) bool {
	if !internalSubject(m.Subject) {
		w.Messages = append(w.Messages,
			willMessage{string(m.Subject), string(m.Reply), bytes.Clone(m.Header()), bytes.Clone(m.Body())})
	}
	return false
}

// Importing implements the Observer of package delivery.
func (*storedWill) Importing(*contract.Message) bool { return false }

// Refused implements the Observer of package delivery.
func (*storedWill) Refused() {}

// prepareWill passes a will through the connection's mappings, permissions and transforms. It returns nil if nothing
// remains to be sent.
func (s *Session) prepareWill(w *Will) *storedWill {
	if w == nil {
		return nil
	}
	will := &storedWill{
		QoS: w.QoS, Retain: w.Retain, Expiry: w.Expiry, User: s.user(), Delay: time.Duration(w.Delay) * time.Second,
		ID: rand.Text(),
	}
	s.conn.PublishObserved(w.Subject, w.Reply, w.Header, w.Payload, will)
	s.account.noteMasks(will)
	s.account.preparePublications(will)
	s.limitPublications(will)
	if len(will.Messages) == 0 && len(will.Publications) == 0 {
		return nil
	}
	s.conn.PinPermit(auth.Publish, string(will.subject), "")
	will.Listed = s.listing(will)
	return will
}

// forRecord returns a copy of a will, which may be nil, that any server can judge and publish. It returns nil if the
// will is too large for the session's record.
func (s *Session) forRecord(w *storedWill) *storedWill {
	if w == nil {
		return nil
	}
	stored := *w
	stored.Decided = s.question(w)
	a := s.account
	if a.manager.config.Standalone {
		return &stored
	}
	limit := a.manager.RecordLimit() / 4
	if data, err := json.Marshal(&stored); err != nil || len(data) > limit {
		a.warnf("The will on %.256q in account %q exceeds %d bytes, so a crash of this server would lose it",
			w.subject, a.name, limit)
		return nil
	}
	return &stored
}

// listing returns nil unless the configuration has the user of a will, and allows it.
func (s *Session) listing(w *storedWill) *listing {
	m := s.account.manager
	id, _, _, _ := s.conn.Grant()
	name := string(w.subject)
	if id == nil || id.Delegated || !m.settings.Load().allows(s.account.name, w.User, name) {
		return nil
	}
	return &listing{Cluster: m.config.Cluster, Subject: name}
}

// withdrawn reports whether a will's user, or its permission, has left the configuration since its CONNECT. A
// server outside the will's cluster has other users, and cannot tell.
func (a *account) withdrawn(w *storedWill) bool {
	m := a.manager
	return w.Listed != nil && w.Listed.Cluster == m.config.Cluster &&
		!m.settings.Load().allows(a.name, w.User, w.Listed.Subject)
}

// question returns nil unless the subject of a will needs the yes of an authorizer.
func (s *Session) question(w *storedWill) *question {
	request := s.conn.PublishRequest(string(w.subject))
	if request == nil {
		return nil
	}
	return &question{Cluster: s.account.manager.config.Cluster, Request: request}
}

// revoked asks again about a will that has waited for its delay, and reports whether the answer is no. A server outside
// the will's cluster has other authorizers, and cannot tell.
func (a *account) revoked(w *storedWill) bool {
	m, q := a.manager, w.Decided
	if q == nil || q.Request == nil || q.Cluster != m.config.Cluster {
		return false
	}
	allowed, err := m.config.Broker.Sessions().Authorize(q.Request)
	if err != nil { // an outage is no verdict, so the earlier yes counts
		a.warnf("The will on %.256q in account %q cannot be decided again: %v", q.Request.Subject, a.name, err)
		return false
	}
	return !allowed
}

func (s *Settings) allows(account, user, subject string) bool {
	return s.Allows != nil && s.Allows(account, user, subject)
}

// mayPublishWill reports whether the client has a will that its current login, permissions and payload limit
// allow.
func (s *Session) mayPublishWill() bool {
	if s.will == nil || s.conn.Withdrawn() {
		return false
	}
	if !s.conn.CanPublishAfterClose(s.will.subject) {
		s.conn.DenyPublish(s.will.subject)
		return false
	}
	tooLarge := func(m willMessage) bool { return !s.conn.CheckPayload(len(m.Header) + len(m.Payload)) }
	return !slices.ContainsFunc(s.will.Messages, tooLarge)
}

// publishWill publishes a will, and waits until its copies are stored. seq is that of the session's record as the
// caller knows it. Once a later connection has the session, the will is published but not retained. isRepeating reports
// that an outage has left some writes to repeatWillWrites.
func (a *account) publishWill(w *storedWill, hash string, seq uint64) (isRepeating bool) {
	if a.withdrawn(w) {
		a.warnf("Discarding the will of user %q in account %q, who was removed or may no longer publish on %q",
			w.User, a.name, w.Listed.Subject)
		return false
	}
	if a.revoked(w) {
		a.warnf("Discarding the will of user %q in account %q, who may no longer publish on %.256q",
			w.User, a.name, w.Decided.Request.Subject)
		return false
	}
	a.sendPublications(w)
	w = a.withNewMasks(w)
	retains := w.Retain
	var failed []willWrite // in an outage
	for i, m := range w.Messages {
		block, name := m.Header, []byte(m.Subject)
		if w.Expiry > 0 {
			at := strconv.AppendInt(nil, a.manager.time.Wall().Unix()+int64(w.Expiry), 10)
			block = header.AppendSet(nil, block, property.Expires, at)
		}
		var err error
		if retains {
			err = a.retainWill(w, i, block, hash, seq)
		}
		if isOutage(err) {
			failed = append(failed, func(seq uint64) error { return a.retainWill(w, i, block, hash, seq) })
		}
		if errors.Is(err, errRecordReplaced) {
			a.warnf("Not retaining the will on %q in account %q, whose client has connected again", name, a.name)
			retains = false
			err = nil
		}
		errs := []error{err, a.service.Publish(a.name, m.Subject, m.Reply, property.ForSubscribers(block), m.Payload)}
		if w.QoS > 0 {
			fields := a.appendMessageFields(nil, block, min(w.QoS, 2), w.Retain)
			if w.QoS >= 2 { // a write that has failed may have been applied
				fields = appendField(fields, fieldID, cmp.Or(w.ID, nuid.Next())+"-"+strconv.Itoa(i))
			}
			stored := a.endMessageBlock(fields, name)
			err = a.store(messagePrefix+m.Subject, stored, m.Payload)
			errs = append(errs, err)
			if isOutage(err) {
				failed = append(failed, func(uint64) error { // one attempt, since each needs its own check
					_, err := a.requester.attempt("MS", messagePrefix+m.Subject, stored, m.Payload)
					return err
				})
			}
		}
		if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
			a.warnf("Unable to publish the will on %q in account %q: %s", name, a.name, redact.Rejection(errs[i]))
		}
	}
	if len(failed) > 0 {
		a.startRepeating(failed, hash, seq)
	}
	return len(failed) > 0
}

// retainWill stores the message of a will with an index, which has the header block, as a retained message.
func (a *account) retainWill(w *storedWill, index int, block []byte, hash string, seq uint64) error {
	m := w.Messages[index]
	from, cleared := retainedSource{user: w.User, subject: m.Subject}, len(m.Payload) == 0
	sent := string(w.subject)
	if w.Listed != nil { // a will that was stored has only this one
		sent = w.Listed.Subject
	}
	if !cleared && sent != m.Subject {
		from.sent = sent
	}
	block = a.appendRetainedBlock(nil, from, block, min(w.QoS, 2), cleared)
	if index == 0 && w.ID != "" && !a.manager.config.Standalone {
		block = withField(block, fieldID, willID(w.ID))
	}
	stored, err := a.retainFenced(m.Subject, block, m.Payload, hash, seq)
	if err == nil && from.isRenamed() {
		a.retained.noteRenamed(from, stored)
	}
	return err
}
