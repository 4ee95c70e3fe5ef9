package delivery

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/sdk/transform"
)

// Some requests name subjects on which JetStream later reads or publishes for the client. Only the client's own server
// knows its permissions, so they are checked here.

// DeadLetterKey is the key in a consumer's metadata that names its dead-letter subject.
const DeadLetterKey = "trellis.dead_letter"

const (
	scheduleTargetField = "Nats-Schedule-Target"
	scheduleSourceField = "Nats-Schedule-Source"
)

// isConsumerCreation reports whether a subject is that of a request to create or update a consumer, in any domain.
func isConsumerCreation(name []byte) bool {
	return header.HasPrefix(name, "$JS.") &&
		(bytes.Contains(name, []byte(".API.CONSUMER.CREATE.")) ||
			bytes.Contains(name, []byte(".API.CONSUMER.DURABLE.CREATE.")))
}

// screenHeader returns a client's message, or a copy of it without forged origins and marked for authorization. The
// pipeline must be active.
func (s *Source) screenHeader(m *Message) *Message {
	if s.kind != KindClient {
		return m
	}
	if origin.Present(m.Header()) && selectedAt(s.pipeline, egressHooks, s.account.name, nil, m.Header()) {
		m = m.withBlock(origin.Remove(m.Header()), m.Body())
	}
	if s.permissions != nil && bytes.Contains(m.Header(), []byte(scheduleTargetField)) {
		marked := *m
		marked.schedules = true
		return &marked
	}
	return m
}

// deniedDelegation returns a subject that m asks the server to use, and that the client may not use itself, or nil.
// The subjects in a request to another account are not the client's.
func (s *Source) deniedDelegation(e *matchEntry, m *Message) []byte {
	switch {
	case e.createsConsumer && len(e.services) == 0:
		return s.deniedDeadLetters(m.Body())
	case m.schedules && len(e.services) == 0:
		return s.deniedSchedule(m.Header())
	}
	return nil
}

func (s *Source) deniedDeadLetters(body []byte) []byte {
	var request struct {
		Config struct{ Metadata map[string]string }
	}
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&request) // JetStream reports a malformed request
	if to := []byte(request.Config.Metadata[DeadLetterKey]); len(to) > 0 && !CanPublish(s.permissions, to) {
		return to
	}
	return nil
}

// deniedSchedule checks only the subjects that transforms select. nats-server checks none.
func (s *Source) deniedSchedule(block []byte) []byte {
	const allHooks = transform.OnPublish | transform.OnIngest | egressHooks
	selected := func(name []byte) bool {
		return len(name) > 0 && selectedAt(s.pipeline, allHooks, s.account.name, name, nil)
	}
	target, source := header.Get(block, scheduleTargetField), header.Get(block, scheduleSourceField)
	switch {
	case selected(target) && !CanPublish(s.permissions, target):
		return target
	case selected(source) && s.permissions.DeliveryDenied(source, ""):
		return source
	}
	return nil
}
