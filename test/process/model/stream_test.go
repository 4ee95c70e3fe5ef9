//go:build integration

package model

import (
	"slices"
	"strings"

	js "github.com/nats-io/nats.go/jetstream"
)

// Codes of errors.
const (
	notFound  = 10037
	wrongLast = 10071
	noRoom    = 10077
)

type message struct {
	seq               uint64
	subject, body, id string
	size              int64
}

// stream is one as it would be written down without a thought for speed.
type stream struct {
	config    js.StreamConfig
	messages  []message
	last      uint64
	known     []message // whose ids are remembered
	consumers []*consumer
	unwritten bool // there are deliveries that need not be durable yet
}

// matches knows the filters that are used here.
func matches(filter, subject string) bool {
	return strings.HasPrefix(subject, strings.TrimSuffix(filter, "*"))
}

func where[T any](all []T, is func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !is(v) })
}

func (s *stream) matching(filter string) []message {
	return where(s.messages, func(m message) bool { return matches(filter, m.subject) })
}

// get returns the zero message if there is none.
func (s *stream) get(seq uint64) message {
	return newest(where(s.messages, func(m message) bool { return m.seq == seq }))
}

func newest(messages []message) message {
	if len(messages) == 0 {
		return message{}
	}
	return messages[len(messages)-1]
}

func allBut(messages []message, keep int64) []message {
	return messages[:max(0, len(messages)-int(keep))]
}

func (s *stream) bytes() (sum int64) {
	for _, m := range s.messages {
		sum += m.size
	}
	return sum
}

func (s *stream) remove(messages ...message) {
	for _, gone := range messages {
		s.messages = where(s.messages, func(m message) bool { return m != gone })
		for _, c := range s.consumers {
			c.forget(gone.seq)
		}
	}
}

// sweep removes what nobody is interested in.
func (s *stream) sweep() {
	if s.config.Retention == js.InterestPolicy {
		s.remove(where(s.messages, s.unwanted)...)
	}
}

func (s *stream) unwanted(m message) bool {
	return !slices.ContainsFunc(s.consumers, func(c *consumer) bool { return c.holds(m) })
}

func beyond(n, limit int64) bool { return limit > 0 && n > limit }

func (s *stream) limit() {
	if most := s.config.MaxMsgsPerSubject; most > 0 {
		for _, subject := range subjects {
			s.remove(allBut(s.matching(subject), most)...)
		}
	}
	for s.config.Discard == js.DiscardOld && (beyond(int64(len(s.messages)), s.config.MaxMsgs) || beyond(s.bytes(), s.config.MaxBytes)) {
		s.remove(s.messages[0])
	}
}

func (s *stream) refuses(m message) bool {
	same := s.matching(m.subject)
	tooLarge := beyond(s.bytes()+m.size+1, s.config.MaxBytes)
	switch {
	case s.config.Discard == js.DiscardOld:
		return false
	case beyond(int64(len(same))+1, s.config.MaxMsgsPerSubject):
		return tooLarge && same[0].size < m.size
	}
	return tooLarge || beyond(int64(len(s.messages))+1, s.config.MaxMsgs)
}

func (s *stream) publish(m message, rollup bool) outcome {
	if i := slices.IndexFunc(s.known, func(k message) bool { return k.id == m.id }); i >= 0 {
		return outcome{Seq: s.known[i].seq, Duplicate: true}
	}
	m.seq = s.last + 1
	if s.config.Retention != js.InterestPolicy || !s.unwanted(m) {
		if s.refuses(m) {
			return refusal(noRoom)
		}
		if rollup {
			s.remove(s.matching(m.subject)...)
		}
		s.messages = append(s.messages, m)
		s.limit()
	} else if rollup {
		s.remove(s.matching(m.subject)...)
	}
	if m.id != "" {
		s.known = append(s.known, m)
	}
	s.last++
	return outcome{Seq: m.seq}
}

func (s *stream) purge(q js.StreamPurgeRequest) outcome {
	end, among := s.last+1, s.matching(q.Subject)
	switch keep := int(q.Keep); {
	case q.Sequence > 0:
		end = q.Sequence
	case keep > len(among):
		end = 0
	case keep > 0:
		end = among[len(among)-keep].seq
	}
	gone := where(among, func(m message) bool { return m.seq < end })
	s.remove(gone...)
	for _, c := range s.consumers {
		if q.Subject == "" {
			c.advance(end)
		} else if matches(q.Subject, c.config.FilterSubject) {
			c.advance(s.first(c.ahead()))
		}
	}
	return outcome{Purged: len(gone)}
}

// first is the sequence of the first of these messages, or else of the next to come.
func (s *stream) first(messages []message) uint64 {
	if len(messages) == 0 {
		return s.last + 1
	}
	return messages[0].seq
}

type streamState struct {
	Messages  int
	Bytes     int64
	First     uint64 `json:"first_seq"`
	Last      uint64 `json:"last_seq"`
	Consumers int    `json:"consumer_count"`
	Subjects  map[string]int
	Deleted   []uint64
}

func (s *stream) state() streamState {
	state := streamState{Messages: len(s.messages), Bytes: s.bytes(), Last: s.last, Consumers: len(s.consumers), Subjects: map[string]int{}}
	if s.last == 0 {
		return state
	}
	state.First = s.first(s.messages)
	for seq, rest := state.First, s.messages; seq <= s.last; seq++ {
		if s.first(rest) == seq {
			state.Subjects[rest[0].subject]++
			rest = rest[1:]
		} else {
			state.Deleted = append(state.Deleted, seq)
		}
	}
	return state
}
