package snapshot

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Messages are read and written in pages of this size.
const (
	pageMessages = 256
	pageBytes    = 1 << 20
)

// Progress is called with the number of messages in each page that is done. It may be nil.
type Progress func(messages int)

func (p Progress) report(messages int) {
	if p != nil {
		p(messages)
	}
}

// Snapshot is a stream up to State.LastSeq. The stream keeps running, and messages are read only when they are written.
// If newer messages replace some of them meanwhile, the archive goes on beyond State.LastSeq; see replaced.go.
type Snapshot struct {
	Stream    *engine.Stream
	State     api.StreamState // State.Consumers must be len(Consumers)
	Consumers []consumer.Snapshot
	// Subjects is the result of [CountSubjects] before State was read. Write consumes it.
	Subjects map[string]uint64
	Config   *api.StreamConfig
	Sources  mirror.Backup // read before State
	// Check, if set, sees each message before it is written. Its error ends the snapshot.
	Check func(subject, header, payload []byte) error
}

// stateDocument is the first entry of an archive.
type stateDocument struct {
	api.StreamState
	// The stream's limits, if it has them. An update may have lowered them below what the stream holds, which must not
	// make its backup unusable. So a restore applies only a limit that is lower still.
	MaxMsgSize   int32 `json:"trellis_max_msg_size,omitempty"`
	MaxConsumers int   `json:"trellis_max_consumers,omitempty"`

	Sources mirror.Backup `json:"trellis_sources,omitempty"`
}

// Write writes the archive.
func (s *Snapshot) Write(ctx context.Context, to io.Writer, progress Progress) error {
	state, err := json.Marshal(&stateDocument{
		StreamState: s.State, MaxMsgSize: max(s.Config.MaxMsgSize, 0), MaxConsumers: max(s.Config.MaxConsumers, 0),
		Sources: s.Sources,
	})
	if err != nil {
		return err
	}
	w, err := archive.NewWriter(to, state)
	if err != nil {
		return err
	}
	for _, c := range s.Consumers {
		if err := w.Consumer(c.Name, c.Document); err != nil {
			return err
		}
	}
	out := &messageWriter{stream: s.Stream, to: w, progress: progress, check: s.Check, next: 1}
	if err := s.writeMessages(ctx, out); err != nil {
		return err
	}
	if err := s.writeReplacements(ctx, out); err != nil {
		return err
	}
	return w.Close()
}

func (s *Snapshot) writeMessages(ctx context.Context, out *messageWriter) error {
	for out.next <= s.State.LastSeq {
		more, err := out.writePage(ctx, s.State.LastSeq, func(subject []byte) bool {
			s.noteWritten(subject)
			return true
		})
		if !more || err != nil {
			return err
		}
	}
	return nil
}

// messageWriter copies the messages of a stream to an archive, in order.
type messageWriter struct {
	stream   *engine.Stream
	to       *archive.Writer
	progress Progress
	check    func(subject, header, payload []byte) error // may be nil
	next     uint64                                      // the lowest sequence that it has not passed
	page     storage.Frame
}

// writePage reads the next page up to the sequence last, and writes the messages that wanted accepts. It reports
// whether there may be more up to last.
func (w *messageWriter) writePage(ctx context.Context, last uint64, wanted func(subject []byte) bool) (bool, error) {
	q := &engine.Lookup{Select: engine.From, Seq: w.next, Messages: pageMessages, Bytes: pageBytes}
	_, err := w.stream.Get(ctx, q, &w.page)
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	for i := range w.page.Records {
		m := &w.page.Records[i]
		if m.Seq > last {
			return false, nil
		}
		w.next = m.Seq + 1
		if !wanted(m.Subject) {
			continue
		}
		if w.check != nil {
			if err := w.check(m.Subject, m.Header, m.Payload); err != nil {
				return false, err
			}
		}
		item := archive.Item{Name: string(m.Subject), Seq: m.Seq, Time: m.Time, Header: m.Header, Payload: m.Payload}
		if err := w.to.Message(&item); err != nil {
			return false, err
		}
	}
	w.progress.report(len(w.page.Records))
	return true, nil
}
