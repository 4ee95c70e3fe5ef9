package snapshot

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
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
type Snapshot struct {
	Stream    *engine.Stream
	State     api.StreamState // State.Consumers must be len(Consumers)
	Consumers []consumer.Snapshot
}

// Write writes the archive.
func (s *Snapshot) Write(ctx context.Context, to io.Writer, progress Progress) error {
	state, err := json.Marshal(&s.State)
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
	if err := s.writeMessages(ctx, w, progress); err != nil {
		return err
	}
	return w.Close()
}

func (s *Snapshot) writeMessages(ctx context.Context, w *archive.Writer, progress Progress) error {
	var page storage.Frame
	q := &engine.Lookup{Select: engine.From, Seq: 1, Messages: pageMessages, Bytes: pageBytes}
	for q.Seq <= s.State.LastSeq {
		if _, err := s.Stream.Get(ctx, q, &page); errors.Is(err, engine.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		for i := range page.Records {
			m := &page.Records[i]
			if m.Seq > s.State.LastSeq {
				return nil
			}
			item := archive.Item{
				Name: string(m.Subject), Seq: m.Seq, Time: m.Time, Header: m.Header, Payload: m.Payload,
			}
			if err := w.Message(&item); err != nil {
				return err
			}
			q.Seq = m.Seq + 1
		}
		progress.report(len(page.Records))
	}
	return nil
}
