package state

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// refusal is an error response of JetStream. Its text has the error code, and those of limits match ErrQuota.
type refusal struct{ cause *api.Error }

func (r refusal) Error() string { return fmt.Sprintf("%s (%d)", r.cause.Description, r.cause.Code) }

func (r refusal) Unwrap() error { return r.cause }

func (r refusal) Is(target error) bool {
	if target != ErrQuota {
		return false
	}
	switch r.cause.Code {
	case api.ErrAccountResourcesExceeded.Code, api.ErrInsufficientResources.Code, api.ErrMaximumConsumersLimit.Code,
		api.ErrStorageResourcesExceeded.Code:
		return true
	}
	return api.Exceeds(r.cause,
		api.LimitMessages, api.LimitPerSubject, api.LimitBytes, api.LimitMessageSize, api.LimitStoreSpace)
}

// responseError returns the error in a response, or nil.
func responseError(body []byte) error {
	err := jsclient.ResponseError(body)
	if cause, ok := errors.AsType[*api.Error](err); ok {
		return refusal{cause}
	}
	return err
}

func temporary(err error) bool {
	return errors.Is(err, errNoResponders) || errors.Is(err, api.ErrClusterNotAvailable)
}

// conflict reports whether a conditional store, or a fence, found another message on its subject.
func conflict(err error) bool {
	return errors.Is(err, api.ErrStreamWrongLastSequence) || errors.Is(err, api.ErrStreamWrongLastSequenceConstant) ||
		errors.Is(err, errRecordReplaced)
}

// storedSequence returns the sequence in the arguments of a function that Session.trackLocked has wrapped.
func storedSequence(body []byte, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	ack, err := jsclient.ParsePubAck(body)
	return ack.Seq, err
}

// replyKinds has the token that names an operation in its reply subject, as in nats-server.
var replyKinds = map[jsclient.Operation]string{
	jsclient.AccountInfo:    "AI",
	jsclient.StreamCreate:   "SC",
	jsclient.StreamUpdate:   "SU",
	jsclient.StreamDelete:   "SD",
	jsclient.StreamInfo:     "SL",
	jsclient.StreamNames:    "SN",
	jsclient.StreamPurge:    "MD",
	jsclient.MessageGet:     "ML",
	jsclient.MessageDelete:  "MD",
	jsclient.ConsumerCreate: "CC",
	jsclient.ConsumerDelete: "CD",
	jsclient.ConsumerInfo:   "CL",
}

// transport is the account's [jsclient.Transport].
func (a *account) transport(op jsclient.Operation, subject string, body []byte) ([]byte, error) {
	call := func() ([]byte, error) { return a.requester.roundTrip(replyKinds[op], subject, nil, body) }
	if a.preparing.isHeld() { // every CONNECT waits for prepare, whose calls must not each wait behind a crowd
		return call()
	}
	return a.callInTurn(call)
}

// store publishes a message, and waits until its stream has committed it.
func (a *account) store(subject string, block, body []byte) error {
	_, err := a.requester.roundTrip("MS", subject, block, body)
	return err
}

// mayStoreExchange reports whether the stream with a subject can get the record of a QoS 2 message on original. It
// cannot if it is behind a leaf node connection whose permissions keep original from crossing.
func (a *account) mayStoreExchange(subject string, original []byte) bool {
	m := a.manager
	return m.config.Standalone || !m.core.MQTT().WithholdsExchange(a.name, subject, original)
}

// durableConfig returns the configuration of a new durable consumer.
func (a *account) durableConfig(name, filter, deliverSubject string) *api.ConsumerConfig {
	s := a.manager.settings.Load()
	return &api.ConsumerConfig{
		Durable: name, FilterSubject: filter, DeliverSubject: deliverSubject,
		DeliverPolicy: api.DeliverNew, AckPolicy: api.AckExplicit,
		AckWait: s.AckWait, MaxAckPending: s.MaxAckPending,
		InactiveThreshold: s.ConsumerInactiveThreshold, MemoryStorage: s.ConsumerMemoryStorage,
	}
}
