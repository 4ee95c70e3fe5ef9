package jsclient

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// ResponseError returns the error in a response or a publish acknowledgement, or nil. It is on the path of every stored
// MQTT message, so it decodes only a body that may have one.
func ResponseError(body []byte) error {
	if !bytes.Contains(body, []byte(`"error"`)) {
		return nil
	}
	return api.DecodeResponse(body, new(api.Response))
}

// missingMessage has the descriptions with which api.ErrStreamMsgDeleteFailed is not a failure of the store.
var missingMessage = []string{"no message found", "message not found", "stream store EOF"}

// IgnoreMissing drops the error of deleting a message that is already gone.
func IgnoreMissing(err error) error {
	refusal, ok := errors.AsType[*api.Error](err)
	switch {
	case !ok:
		return err
	case refusal.Is(api.ErrNoMessageFound), refusal.Is(api.ErrSequenceNotFound):
		return nil
	case refusal.Is(api.ErrStreamMsgDeleteFailed) && slices.Contains(missingMessage, refusal.Description):
		return nil
	}
	return err
}

// PubAck is a stream's response to a message.
type PubAck struct {
	api.Response
	Stream string `json:"stream"`
	Seq    uint64 `json:"seq"`
	Domain string `json:"domain"`
	// DroppedBy names the transform with on_drop: ack that has dropped the message. Seq is then 0.
	DroppedBy string `json:"dropped_by"`
}

// ParsePubAck reads a stream's response to a message, and returns the error in it.
func ParsePubAck(body []byte) (ack PubAck, err error) {
	err = api.DecodeResponse(body, &ack)
	return ack, err
}

// AckPrefix begins the reply subject of a consumer's delivery.
const AckPrefix = "$JS.ACK."

// Delivery is the metadata in the reply subject of a consumer's delivery.
type Delivery struct {
	Consumer    []byte // part of the subject
	Deliveries  uint64 // of this message, including this one
	StreamSeq   uint64
	ConsumerSeq uint64
	StoredAt    uint64 // the time of the message, in Unix nanoseconds
}

// ParseDelivery reads both forms of the reply subject. Its numbers must fit into an int64.
//
//	$JS.ACK.<stream>.<consumer>.<deliveries>.<stream sequence>.<consumer sequence>.<time>.<pending>
//	$JS.ACK.<domain>.<account hash>.<stream>.<consumer>.<the same five numbers>[.<ignored>]
func ParseDelivery(reply []byte) (d Delivery, ok bool) {
	rest, ok := bytes.CutPrefix(reply, []byte(AckPrefix))
	names := 2
	if dots := bytes.Count(rest, []byte{'.'}); ok && dots >= 8 {
		names = 4
	} else if !ok || dots != 6 {
		return Delivery{}, false
	}
	for range names {
		d.Consumer, rest, _ = bytes.Cut(rest, []byte{'.'})
	}
	for _, number := range [...]*uint64{&d.Deliveries, &d.StreamSeq, &d.ConsumerSeq, &d.StoredAt} {
		var token []byte
		var err error
		token, rest, _ = bytes.Cut(rest, []byte{'.'})
		*number, err = strconv.ParseUint(string(token), 10, 63)
		if err != nil {
			return Delivery{}, false
		}
	}
	return d, true
}
