package state

import (
	"context"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/transform"
)

// noteMasks records the masks that a will has just passed.
func (a *account) noteMasks(w *storedWill) {
	subjects := [][]byte{w.subject}
	for _, m := range w.Messages {
		subjects = append(subjects, []byte(m.Subject))
	}
	w.Masks = a.manager.core.Transforms().Delegate(a.name).MasksOn(subjects...)
}

// withNewMasks returns a copy of a will that has passed the masks which were added after its CONNECT.
func (a *account) withNewMasks(w *storedWill) *storedWill {
	masked := *w
	masked.Messages = nil
	delegate := a.manager.core.Transforms().Delegate(a.name)
	for _, m := range w.Messages {
		input := transform.Message{
			Subject: []byte(m.Subject), Reply: []byte(m.Reply), Header: m.Header, Payload: m.Payload,
		}
		outputs, err := delegate.AdmitHeld(context.Background(), input, w.Masks)
		if err != nil {
			a.warnf("Discarding the will on %.256q in account %q: %s", m.Subject, a.name, redact.Rejection(err))
		}
		for _, output := range outputs {
			if !internalSubject(output.Subject) {
				masked.Messages = append(masked.Messages,
					willMessage{string(output.Subject), m.Reply, output.Header, output.Payload})
			}
		}
	}
	return &masked
}
