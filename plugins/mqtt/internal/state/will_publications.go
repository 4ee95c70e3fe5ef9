package state

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/sdk/transform"
)

// willPublications are the messages that one transform has published about a will.
type willPublications struct {
	Transform string            `json:"transform"`
	Messages  []willPublication `json:"msgs"`
	// Prepared is set if they have passed mappings and the later transforms.
	Prepared bool `json:"prepared,omitempty"`
}

func (w *willPublications) list() []transform.Publication {
	messages := make([]transform.Publication, len(w.Messages))
	for i, m := range w.Messages {
		messages[i] = transform.Publication(m)
	}
	return messages
}

// willPublication is the stored form of a [transform.Publication].
type willPublication struct {
	Subject []byte `json:"subject"`
	Header  []byte `json:"hdrs,omitempty"`
	Payload []byte `json:"payload,omitempty"`
	QoS     uint8  `json:"qos,omitempty"`
	Retain  bool   `json:"retain,omitempty"`
}

var _ contract.PublicationHolder = (*storedWill)(nil)

// HoldPublications implements [contract.PublicationHolder].
func (w *storedWill) HoldPublications(name string, messages []transform.Publication) {
	held := willPublications{Transform: name}
	for _, m := range messages {
		m.Subject = bytes.Clone(m.Subject)
		m.Header = bytes.Clone(m.Header)
		m.Payload = bytes.Clone(m.Payload)
		held.Messages = append(held.Messages, willPublication(m))
	}
	w.Publications = append(w.Publications, held)
}

// preparePublications passes those of a will through the later transforms, which may be masks, before it is stored.
func (a *account) preparePublications(w *storedWill) {
	for i, held := range w.Publications {
		messages, prepared := a.manager.core.Transforms().Delegate(a.name).PrepareHeld(held.Transform, held.list())
		result := willPublications{Transform: held.Transform, Prepared: prepared}
		for _, m := range messages {
			result.Messages = append(result.Messages, willPublication(m))
		}
		w.Publications[i] = result
	}
}

// limitPublications discards those of a will with a delay, if they make it too large for the session's record.
func (s *Session) limitPublications(w *storedWill) {
	if w.Delay == 0 || len(w.Publications) == 0 {
		return
	}
	a := s.account
	limit := a.manager.RecordLimit() / 4
	if data, err := json.Marshal(w); err != nil || len(data) > limit {
		a.warnf("Discarding the publications about the delayed will on %.256q in account %q: "+
			"with them, it exceeds %d bytes", w.subject, a.name, limit)
		w.Publications = nil
	}
}

// sendPublications sends what transforms have published about a will.
func (a *account) sendPublications(w *storedWill) {
	for _, held := range w.Publications {
		if !a.manager.core.Transforms().Delegate(a.name).PublishHeld(held.Transform, held.list(), held.Prepared) {
			a.warnf("Discarding the publications about a will in account %q: transform %.256q may not publish here",
				a.name, held.Transform)
		}
	}
}
