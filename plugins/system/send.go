package system

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/core/broker"
)

// send publishes a document in an account. build makes it, given the sender.
func (s *System) send(account, subject string, build func(*server) any) {
	s.dispatch(account, subject, plain, build)
}

// dispatch is send with an encoding.
func (s *System) dispatch(account, subject string, as encoding, build func(*server) any) {
	s.sending.Lock()
	defer s.sending.Unlock()
	document, err := s.write(build)
	if err != nil {
		s.Log.Errorf("Error encoding a message on %q: %v", subject, err)
		return
	}
	s.publish(account, subject, as, document)
}

// write encodes the next document. The lock for sending is held.
func (s *System) write(build func(*server) any) ([]byte, error) {
	if i := s.Identity(); s.introduced == nil || s.introduced.Identity != i {
		var err error
		s.introduced, err = introduce(i)
		if err != nil {
			return nil, err
		}
	}
	s.seq++
	return json.Marshal(build(&server{s.introduced, s.seq, s.now()}))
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

// joined is the members of two objects in one.
type joined struct{ head, tail any }

// MarshalJSON implements json.Marshaler.
func (j joined) MarshalJSON() ([]byte, error) {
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
