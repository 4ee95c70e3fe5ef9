package serverbackup

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// See the engine's package layout, and JetStream's name for its streams in the engine.
const (
	consumerKind  = 'c'
	replicaKind   = 'r'
	jetStreamKind = "js"
)

// Store describes the verified backup of one store.
type Store struct {
	Part
	Report *transfer.Report
	// Logs are in the order of their IDs, as in Report.
	Logs []storage.LogInfo
	// Streams are those of JetStream, by account and name.
	Streams []Stream
	// If the part is sealed, the offsets that its visitor got are not those of the file.
	transfer.Origin

	extent extent
	keys   transfer.Keys
}

// wholeFile is the extent of a store whose backup is not part of a server's.
var wholeFile = extent{size: math.MaxInt64}

// Reader returns the clear text of the store's backup, and can only seek to its start. backup has what [Scan] has read.
func (s *Store) Reader(backup io.ReaderAt) io.ReadSeeker {
	return transfer.Unsealed(s.extent.in(backup), s.keys)
}

// Stream describes a stream in a backup.
type Stream struct {
	ID       store.StreamID `json:"-"`
	Config   []byte         `json:"-"` // as JetStream stores it
	Account  string         `json:"account"`
	Name     string         `json:"name"`
	Store    string         `json:"store,omitempty"`
	Created  time.Time      `json:"created"`
	Messages uint64         `json:"messages"`
	// Bytes counts the subjects, headers and payloads.
	Bytes     uint64    `json:"bytes"`
	First     uint64    `json:"first_seq"`
	Last      uint64    `json:"last_seq"`
	LastTime  time.Time `json:"last_time,omitzero"`
	Consumers int       `json:"consumers"`
	// IsReplica is set for the copy of a cluster. Its Raft log may have later messages than are counted here.
	IsReplica bool `json:"-"`
}

// storeScan collects the description of a store, and passes everything on to another visitor.
type storeScan struct {
	Store
	next      transfer.Visitor
	logs      map[storage.LogID]int // the indexes in Logs
	lastTimes map[storage.LogID]int64
	consumers map[store.StreamID]int
}

func scanStore(
	ctx context.Context, from io.Reader, part Part, keys transfer.Keys, next transfer.Visitor,
) (*Store, error) {
	from, origin, err := transfer.Unseal(from, keys)
	if err != nil {
		return nil, err
	}
	s := &storeScan{
		Part: part, Origin: origin, keys: keys, next: next, logs: make(map[storage.LogID]int),
		lastTimes: make(map[storage.LogID]int64), consumers: make(map[store.StreamID]int),
	}
	report, err := transfer.Walk(ctx, from, transfer.Visitor{Log: s.log, Records: s.records, Document: s.document})
	if err != nil {
		return nil, err
	}
	found := s.Store
	found.Report = report
	found.Records = report.Records
	slices.SortFunc(found.Streams, func(a, b Stream) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
	})
	return &found, nil
}

func (s *storeScan) log(l *storage.LogInfo) {
	s.logs[l.ID] = len(s.Logs)
	s.Logs = append(s.Logs, *l)
	if s.next.Log != nil {
		s.next.Log(l)
	}
}

func (s *storeScan) records(log storage.LogID, records []storage.Record, encoded []byte, offset int64) error {
	l := &s.Logs[s.logs[log]]
	l.Count += uint64(len(records))
	for i := range records {
		l.Bytes += uint64(records[i].Size())
	}
	s.lastTimes[log] = records[len(records)-1].Time
	if s.next.Records == nil {
		return nil
	}
	return s.next.Records(log, records, encoded, offset)
}

// document relies on the order of the keys: the consumers of a stream come before its settings.
func (s *storeScan) document(d *storage.Document) {
	switch id, ofStream := store.StreamOfDocument(d.Key); {
	case ofStream && d.Key[0] == consumerKind:
		s.consumers[id]++
	case IsStreamDocument(d.Key):
		s.addStream(id, d)
	}
	if s.next.Document != nil {
		s.next.Document(d)
	}
}

func (s *storeScan) addStream(id store.StreamID, d *storage.Document) {
	var stored struct { // see the engine's streamDocument
		Name    struct{ Kind, Account, Stream string }
		Created time.Time
		Config  []byte // empty while the stream is being restored
	}
	err := json.Unmarshal(d.Value, &stored)
	i, hasLog := s.logs[id.MessageLog()]
	if err != nil || !hasLog || stored.Name.Kind != jetStreamKind || len(stored.Config) == 0 {
		return
	}
	l := &s.Logs[i]
	stream := Stream{
		ID: id, Config: stored.Config, Account: stored.Name.Account, Name: stored.Name.Stream, Store: s.Part.Store,
		Created: stored.Created.UTC(), Messages: l.Count, Bytes: l.Bytes, First: l.First, Last: l.Last,
		Consumers: s.consumers[id], IsReplica: d.Key[0] == replicaKind,
	}
	if l.Count > 0 {
		stream.LastTime = time.Unix(0, s.lastTimes[l.ID]).UTC()
	}
	s.Streams = append(s.Streams, stream)
}
