package system

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/broker"
)

// send publishes in an account the JSON document that build returns for the message's server object.
func (s *System) send(account, subject string, build func(*serverInfo) any) {
	_ = s.sendEncoded(account, subject, plain, build) // it is logged
}

// sendEncoded is send with a content encoding. It logs and returns the error if the document has no JSON form.
func (s *System) sendEncoded(account, subject string, as encoding, build func(*serverInfo) any) error {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	document, err := s.marshal(build)
	if err != nil {
		s.Log.Errorf("Error encoding a message on %q: %v", subject, err)
		return fmt.Errorf("the response cannot be encoded: %w", err)
	}
	s.publish(account, subject, as, document)
	return nil
}

// marshal builds and encodes a document with the next sequence number. The caller holds sendMu.
func (s *System) marshal(build func(*serverInfo) any) ([]byte, error) {
	if i := s.Identity(); s.lastIdentity == nil || s.lastIdentity.Identity != i {
		var err error
		s.lastIdentity, err = encodeIdentity(i)
		if err != nil {
			return nil, err
		}
	}
	s.seq++
	return json.Marshal(build(&serverInfo{s.lastIdentity, s.seq, s.now()}))
}

func (s *System) publish(account, subject string, as encoding, document []byte) {
	header, body, err := as.encode(document)
	if err == nil {
		err = s.service.Publish(account, subject, "", header, body)
	}
	if err != nil && !errors.Is(err, broker.ErrClosed) {
		s.Log.Errorf("Error publishing on %q: %v", subject, err)
	}
}

// mergedJSON encodes the members of two JSON objects as one object.
type mergedJSON struct{ head, tail any }

// MarshalJSON implements json.Marshaler.
func (j mergedJSON) MarshalJSON() ([]byte, error) {
	head, err := json.Marshal(j.head)
	if err != nil {
		return nil, err
	}
	tail, err := json.Marshal(j.tail)
	if err != nil {
		return nil, err
	}
	members := [][]byte{bytes.TrimSuffix(head, []byte("}")), bytes.TrimPrefix(tail, []byte("{"))}
	return bytes.Join(members, []byte(",")), nil
}
