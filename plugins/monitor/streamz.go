package monitor

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// streamz is one page of the streams that have a copy on this server. nats-server has no such endpoint.
type streamz struct {
	pageHead
	Streams []*streamRow `json:"streams"`
}

type streamRow struct {
	Account     string   `json:"account"`
	Name        string   `json:"name"`
	Status      string   `json:"status"`
	Subjects    []string `json:"subjects,omitempty"`
	Storage     string   `json:"storage"`
	Store       string   `json:"store,omitempty"`
	Driver      string   `json:"driver,omitempty"`
	Retention   string   `json:"retention"`
	Messages    uint64   `json:"messages"`
	Bytes       uint64   `json:"bytes"`
	MaxMessages int64    `json:"max_msgs"`
	MaxBytes    int64    `json:"max_bytes"`
	FirstSeq    uint64   `json:"first_seq"`
	LastSeq     uint64   `json:"last_seq"`
	NumSubjects int      `json:"num_subjects"`
	Consumers   int      `json:"consumer_count"`
	MaxPending  uint64   `json:"max_pending"` // of the consumer with the most lag
	// Leader and Replicas are empty unless the stream is replicated.
	Leader   string        `json:"leader,omitempty"`
	Follower bool          `json:"follower,omitempty"`
	Replicas []report.Peer `json:"replicas,omitempty"`
	Mirror   *SourceStats  `json:"mirror,omitempty"`
	Sources  []SourceStats `json:"sources,omitempty"`
}

func (s *streamRow) owner() (account, stream string) { return s.Account, s.Name }

func (s *streamRow) ledElsewhere() bool { return s.Follower && s.Leader != "" }

func (s *streamRow) searchText() string {
	return s.Name + "\n" + s.Account + "\n" + strings.Join(s.Subjects, "\n")
}

var streamOrders = map[string]func(a, b *streamRow) int{
	"name":      nil,
	"messages":  func(a, b *streamRow) int { return cmp.Compare(b.Messages, a.Messages) },
	"bytes":     func(a, b *streamRow) int { return cmp.Compare(b.Bytes, a.Bytes) },
	"consumers": func(a, b *streamRow) int { return cmp.Compare(b.Consumers, a.Consumers) },
	"pending":   func(a, b *streamRow) int { return cmp.Compare(b.MaxPending, a.MaxPending) },
	"status":    func(a, b *streamRow) int { return cmp.Compare(severity[b.Status], severity[a.Status]) },
}

var severity = map[string]int{streamOK: 0, streamDegraded: 1, streamLeaderless: 2}

func streamRows(streams []StreamStats) []streamRow {
	rows := make([]streamRow, len(streams))
	for i := range streams {
		s := &streams[i]
		rows[i] = streamRow{
			Account: s.Account, Name: s.Name, Status: s.status(), Subjects: s.SubjectFilters,
			Storage: s.Storage, Retention: s.Retention, Messages: s.Messages, Bytes: s.Bytes,
			Store: s.Store, Driver: s.Driver,
			MaxMessages: s.MaxMessages, MaxBytes: s.MaxBytes, FirstSeq: s.FirstSeq, LastSeq: s.LastSeq,
			NumSubjects: s.Subjects, Consumers: len(s.Consumers),
			Leader: s.Leader, Follower: s.Follower, Replicas: s.Replicas, Mirror: s.Mirror, Sources: s.Sources,
		}
		for j := range s.Consumers {
			rows[i].MaxPending = max(rows[i].MaxPending, s.Consumers[j].Pending)
		}
	}
	return rows
}

// Streamz returns the document of /streamz, for encoding as JSON. Internal use: only the server needs it.
func (m *Monitor) Streamz(o ConsumerzOptions) (any, error) { return answerStreamz(m, o.query()) }

func answerStreamz(m *Monitor, q *query) (any, error) {
	l := parseListing(q, streamOrders)
	if q.err != nil {
		return nil, q.err
	}
	snapshot := m.streams.get(m.envelope())
	head, rows := snapshot.streams.page(snapshot.envelope, &l)
	return streamz{head, rows}, snapshot.err
}
