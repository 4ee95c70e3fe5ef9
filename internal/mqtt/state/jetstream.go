package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// Error codes of the JetStream API.
const (
	codeAccountResources = 10002
	codeUnavailable      = 10008
	codeConsumerNotFound = 10014
	codeResources        = 10023
	codeMaxConsumers     = 10026
	codeNoMessage        = 10037
	codeSequenceNotFound = 10043
	codeStorageResources = 10047
	codeDeleteFailed     = 10057
	codeStreamNameInUse  = 10058
	codeStreamNotFound   = 10059
	codeWrongSequence    = 10071
	codeStoreFailed      = 10077
	codeSequenceInFlight = 10164
)

// apiError is an error response of JetStream.
type apiError struct {
	Code        int    `json:"err_code"`
	Description string `json:"description"`
}

func (e *apiError) Error() string { return fmt.Sprintf("%s (%d)", e.Description, e.Code) }

// storeLimits begin the descriptions of the limits that share codeStoreFailed with failures and rejections.
var storeLimits = []string{"maximum messages", "maximum bytes", "message too large", storage.ErrFull.Error()}

// Is makes the errors of limits match ErrQuota.
func (e *apiError) Is(target error) bool {
	if target != ErrQuota {
		return false
	}
	switch e.Code {
	case codeAccountResources, codeResources, codeMaxConsumers, codeStorageResources:
		return true
	case codeStoreFailed:
		return slices.ContainsFunc(storeLimits, func(text string) bool { return strings.HasPrefix(e.Description, text) })
	}
	return false
}

func hasCode(err error, codes ...int) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && slices.Contains(codes, e.Code)
}

func temporary(err error) bool {
	return errors.Is(err, errNoResponders) || hasCode(err, codeUnavailable)
}

// conflict reports whether a conditional store found another message on its subject.
func conflict(err error) bool { return hasCode(err, codeWrongSequence, codeSequenceInFlight) }

// ignoreMissing drops the error of deleting a message that is already gone.
func ignoreMissing(err error) error {
	if hasCode(err, codeNoMessage, codeSequenceNotFound) {
		return nil
	}
	// Store failures have this code too.
	if e, ok := errors.AsType[*apiError](err); ok && e.Code == codeDeleteFailed &&
		slices.Contains([]string{"no message found", "message not found", "stream store EOF"}, e.Description) {
		return nil
	}
	return err
}

// responseError returns the error in a response, or nil.
func responseError(body []byte) error {
	if !bytes.Contains(body, []byte(`"error"`)) {
		return nil
	}
	var response struct{ Error *apiError }
	if err := json.Unmarshal(body, &response); err != nil || response.Error == nil {
		return err
	}
	return response.Error
}

// storeAck is a stream's response to a message.
type storeAck struct {
	Error  *apiError `json:"error"`
	Seq    uint64    `json:"seq"`
	Domain string    `json:"domain"`
}

// storedSequence returns the sequence in the arguments of a responseFunc.
func storedSequence(body []byte, err error) (uint64, error) {
	var ack storeAck
	if err == nil {
		err = json.Unmarshal(body, &ack)
	}
	if ack.Error != nil {
		return 0, ack.Error
	}
	return ack.Seq, err
}

type storedMessage struct {
	Subject string    `json:"subject"`
	Seq     uint64    `json:"seq"`
	Header  []byte    `json:"hdrs"`
	Data    []byte    `json:"data"`
	Time    time.Time `json:"time"`
}

type messageQuery struct {
	Seq  uint64 `json:"seq,omitempty"`
	Last string `json:"last_by_subj,omitempty"`
	Next string `json:"next_by_subj,omitempty"`
}

type consumerConfig struct {
	Durable           string        `json:"durable_name,omitempty"`
	Name              string        `json:"name,omitempty"`
	DeliverPolicy     string        `json:"deliver_policy"`
	AckPolicy         string        `json:"ack_policy"`
	AckWait           time.Duration `json:"ack_wait,omitempty"`
	Filter            string        `json:"filter_subject,omitempty"`
	Filters           []string      `json:"filter_subjects,omitempty"`
	ReplayPolicy      string        `json:"replay_policy"`
	MaxAckPending     int           `json:"max_ack_pending,omitempty"`
	FlowControl       bool          `json:"flow_control,omitempty"`
	DeliverSubject    string        `json:"deliver_subject"`
	DeliverGroup      string        `json:"deliver_group,omitempty"`
	Heartbeat         time.Duration `json:"idle_heartbeat,omitempty"`
	InactiveThreshold time.Duration `json:"inactive_threshold,omitempty"`
	Replicas          int           `json:"num_replicas"`
	MemoryStorage     bool          `json:"mem_storage,omitempty"`
}

type position struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

type consumerInfo struct {
	Config     consumerConfig `json:"config"`
	Delivered  position       `json:"delivered"`
	AckFloor   position       `json:"ack_floor"`
	AckPending int            `json:"num_ack_pending"`
	Pending    uint64         `json:"num_pending"`
}

func (a *account) apiSubject(operation string) string {
	if a.domain != "" {
		return "$JS." + a.domain + ".API." + operation
	}
	return "$JS.API." + operation
}

// call makes a blocking API request. request and result may be nil.
func (a *account) call(kind, operation string, request, result any) (err error) {
	var body []byte
	if request != nil {
		body, err = json.Marshal(request)
		if err != nil {
			return err
		}
	}
	return a.api.roundTrip(kind, a.apiSubject(operation), nil, body, result)
}

// loadMessage returns nil if there is no such message.
func (a *account) loadMessage(stream string, query messageQuery) (*storedMessage, error) {
	var response struct{ Message *storedMessage }
	err := a.call("ML", "STREAM.MSG.GET."+stream, query, &response)
	if hasCode(err, codeNoMessage) {
		return nil, nil
	}
	return response.Message, err
}

// walk calls visit for the messages from a sequence on that match a filter, until it returns false.
func (a *account) walk(stream, filter string, from uint64, visit func(*storedMessage) bool) error {
	for {
		m, err := a.loadMessage(stream, messageQuery{Seq: max(from, 1), Next: filter})
		if m == nil || m.Seq < from || !visit(m) {
			return err
		}
		from = m.Seq + 1
	}
}

func deleteRequest(seq uint64) []byte { return fmt.Appendf(nil, `{"seq":%d,"no_erase":true}`, seq) }

func (a *account) deleteMessage(stream string, seq uint64) error {
	return ignoreMissing(a.api.roundTrip("MD", a.apiSubject("STREAM.MSG.DELETE."+stream), nil, deleteRequest(seq), nil))
}

func (a *account) purge(stream, filter string) error {
	return a.call("MD", "STREAM.PURGE."+stream, map[string]string{"filter": filter}, nil)
}

func (a *account) createConsumer(stream string, config *consumerConfig) (*consumerInfo, error) {
	operation := "CONSUMER.CREATE." + stream + "." + config.Name + config.Durable
	var info consumerInfo
	return &info, a.call("CC", operation, map[string]any{"stream_name": stream, "config": config}, &info)
}

// consumerInfo returns nil if there is no such consumer.
func (a *account) consumerInfo(stream, name string) (*consumerInfo, error) {
	var info consumerInfo
	if err := a.call("CL", "CONSUMER.INFO."+stream+"."+name, nil, &info); hasCode(err, codeConsumerNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &info, nil
}

// ensureConsumer returns the state of a durable consumer, and creates it if it is missing.
func (a *account) ensureConsumer(stream string, config *consumerConfig) (*consumerInfo, error) {
	if info, err := a.consumerInfo(stream, config.Durable); info != nil || err != nil {
		return info, err
	}
	return a.createConsumer(stream, config)
}

func (a *account) deleteConsumer(stream, name string) error {
	if err := a.call("CD", "CONSUMER.DELETE."+stream+"."+name, nil, nil); !hasCode(err, codeConsumerNotFound) {
		return err
	}
	return nil
}

// durableConfig returns the configuration of a new durable consumer.
func (a *account) durableConfig(name, filter, deliverSubject string) *consumerConfig {
	s := a.manager.settings.Load()
	return &consumerConfig{
		Durable: name, Filter: filter, DeliverSubject: deliverSubject,
		DeliverPolicy: "new", AckPolicy: "explicit", ReplayPolicy: "instant",
		AckWait: s.AckWait, MaxAckPending: s.MaxAckPending,
		InactiveThreshold: s.ConsumerInactiveThreshold, MemoryStorage: s.ConsumerMemoryStorage,
	}
}
