package packet

import (
	"bytes"
	"encoding/binary"

	v5 "github.com/eclipse/paho.golang/packets"
	v3 "github.com/eclipse/paho.mqtt.golang/packets"

	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// Filter is one entry of a SUBSCRIBE.
type Filter = v5.SubOptions

// Values of Filter.RetainHandling.
const (
	SendRetained      = v5.RetainSendOnSubscribe
	SendRetainedIfNew = v5.RetainSendOnSubscribeIfNew
)

// Subscribe is a SUBSCRIBE packet.
type Subscribe struct {
	ID             uint16
	SubscriptionID uint32 // 0 for none
	Filters        []Filter
}

// ReadSubscribe decodes the body of a SUBSCRIBE.
func ReadSubscribe(v Version, body []byte) (*Subscribe, *Error) {
	if err := checkFilters(v, TypeSubscribe, body); err != nil {
		return nil, err
	}
	if v == V5 {
		p := v5.Subscribe{Properties: new(v5.Properties)}
		if err := p.Unpack(bytes.NewBuffer(body)); err != nil {
			return nil, Errorf(Malformed, "error reading SUBSCRIBE: %v", err)
		}
		return &Subscribe{p.PacketID, uint32(valueOr(p.Properties.SubscriptionIdentifier, 0)), p.Subscriptions}, nil
	}
	p := v3.SubscribePacket{RemainingLength: len(body)}
	if err := p.Unpack(bytes.NewBuffer(body)); err != nil {
		return nil, Errorf(Malformed, "error reading SUBSCRIBE: %v", err)
	}
	s := &Subscribe{ID: p.MessageID}
	for i, filter := range p.Topics {
		s.Filters = append(s.Filters, Filter{Topic: filter, QoS: p.Qoss[i]})
	}
	return s, nil
}

// ReadUnsubscribe decodes the body of an UNSUBSCRIBE.
func ReadUnsubscribe(v Version, body []byte) (id uint16, filters []string, err *Error) {
	if err := checkFilters(v, TypeUnsubscribe, body); err != nil {
		return 0, nil, err
	}
	var unpackErr error
	if v == V5 {
		p := v5.Unsubscribe{Properties: new(v5.Properties)}
		unpackErr = p.Unpack(bytes.NewBuffer(body))
		id = p.PacketID
		filters = p.Topics
	} else {
		p := v3.UnsubscribePacket{RemainingLength: len(body)}
		unpackErr = p.Unpack(bytes.NewBuffer(body))
		id = p.MessageID
		filters = p.Topics
	}
	if unpackErr != nil {
		return 0, nil, Errorf(Malformed, "error reading UNSUBSCRIBE: %v", unpackErr)
	}
	return id, filters, nil
}

// checkFilters checks the body of a SUBSCRIBE or an UNSUBSCRIBE.
func checkFilters(v Version, t Type, body []byte) (err *Error) {
	if len(body) < 2 {
		return truncated("packet identifier")
	}
	if binary.BigEndian.Uint16(body) == 0 {
		return errZeroID
	}
	rest := body[2:]
	allowed := unsubscribeProperties
	name := "unsubscribe"
	if t == TypeSubscribe {
		allowed = subscribeProperties
		name = "subscribe"
	}
	if v == V5 {
		rest, err = scanProperties(rest, allowed, nil)
		if err != nil {
			return err
		}
	}
	if len(rest) == 0 {
		return Errorf(ProtocolError, "%s protocol must contain at least 1 topic filter", name)
	}
	for len(rest) > 0 && err == nil {
		filter, after, ok := cutField(rest)
		rest = after
		switch {
		case !ok || t == TypeSubscribe && len(rest) == 0:
			return truncated("topic filter")
		case len(filter) == 0:
			return Errorf(ProtocolError, "topic filter cannot be empty")
		case !property.ValidString(filter):
			return Errorf(Malformed, "invalid utf8 or null character in topic filter %.100q", filter)
		case t == TypeSubscribe:
			err = checkOptions(v, rest[0])
			rest = rest[1:]
		}
	}
	return err
}

func checkOptions(v Version, options byte) *Error {
	switch {
	case v == V311 && options > 2, options&3 == 3:
		return Errorf(ProtocolError, "subscribe QoS value must be 0, 1 or 2, got %d", options)
	case options>>6 != 0:
		return Errorf(Malformed, "reserved bits of the subscription options are set")
	case options>>4 == 3:
		return Errorf(ProtocolError, "retain handling must be 0, 1 or 2")
	}
	return nil
}

// Reason is a DISCONNECT or an AUTH packet.
type Reason struct {
	Code          Code
	SessionExpiry *uint32 // seconds; nil if unchanged
	AuthMethod    string
	AuthData      []byte
}

// ReadReason decodes the body of a DISCONNECT or an AUTH.
func ReadReason(t Type, body []byte) (Reason, *Error) {
	allowed := disconnectProperties
	if t == TypeAuth {
		allowed = authProperties
	}
	code, err := readReason(body, allowed)
	if err != nil || len(body) < 2 {
		return Reason{Code: code}, err
	}
	var p v5.Properties
	if err := p.Unpack(bytes.NewBuffer(body[1:]), byte(t)); err != nil {
		return Reason{}, Errorf(Malformed, "error reading %s: %v", t, err)
	}
	return Reason{code, p.SessionExpiryInterval, p.AuthMethod, p.AuthData}, nil
}
