package transfer

import (
	"context"
	"io"

	"github.com/trellismq/trellis/sdk/storage"
)

// Visitor receives the contents of a backup from [Walk]. Any of its functions may be nil. Internal use: only the store
// commands need it.
type Visitor struct {
	// Log is called before the records of a log. Of the log's state, only First and Last are set.
	Log func(*storage.LogInfo)
	// Records is called for each chunk of records. encoded is the input for [DecodeRecords], and begins at offset in
	// the backup.
	Records func(log storage.LogID, records []storage.Record, encoded []byte, offset int64) error
	// Document is called after all logs.
	Document func(*storage.Document)
}

// Walk is [Inspect] with a visitor. Internal use, like [Visitor].
func Walk(ctx context.Context, from io.Reader, v Visitor) (*Report, error) {
	s := &scan{sink: visitorSink{v}, onRecords: v.Records}
	if err := s.run(ctx, from); err != nil {
		return nil, err
	}
	return &s.report, nil
}

// DecodeRecords decodes a chunk of records that [Walk] has verified. Internal use, like [Visitor].
func DecodeRecords(encoded []byte) (records []storage.Record, _ error) {
	for r := (&chunkReader{content: encoded}); len(r.content) > 0; {
		record, err := r.record()
		if err != nil {
			return nil, err
		}
		records = append(records, record)
	}
	return records, nil
}

// visitorSink passes logs and documents to a visitor.
type visitorSink struct{ visitor Visitor }

func (v visitorSink) begin(_ context.Context, l *storage.LogInfo) error {
	if v.visitor.Log != nil {
		v.visitor.Log(l)
	}
	return nil
}

func (visitorSink) records(storage.LogID, []storage.Record) error { return nil }
func (visitorSink) end(*storage.LogInfo, uint64) error            { return nil }

func (v visitorSink) document(_ context.Context, d *storage.Document) error {
	if v.visitor.Document != nil {
		v.visitor.Document(d)
	}
	return nil
}
