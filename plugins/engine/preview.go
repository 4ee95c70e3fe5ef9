package engine

import (
	"cmp"

	"github.com/trellismq/trellis/sdk/storage"
)

// Preview reports what Append would do with m now, and changes nothing. err is why it would be refused; wanted is false
// if an interest stream would drop it. Duplicate ids, counters and the limits that Front.Admit applies are not checked.
func (s *Stream) Preview(m *Message) (wanted bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := cmp.Or(s.stopped, m.Refusals[OnArrival], s.expectedLocked(m), m.Refusals[AfterSequences]); err != nil {
		return false, err
	}
	if m.Expect.Which&ExpectLastID != 0 && string(m.Expect.LastID) != string(s.lastID) {
		return false, &LastIDError{string(s.lastID)}
	}
	if err := m.Refusals[AfterDuplicates]; err != nil {
		return false, err
	}
	if s.settings.Retention == Interest && !s.wantedLocked(m.Subject, s.state.Last+1) {
		return false, nil
	}
	size := sizeOf(&storage.Record{Subject: m.Subject, Header: m.Header, Payload: m.Body})
	return true, cmp.Or(m.Refusals[AfterInterest], s.fullLocked(m, size, &room{}))
}
