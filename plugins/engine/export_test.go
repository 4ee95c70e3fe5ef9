package engine

import (
	"context"
	"errors"
	"log/slog"
)

// Ledgers are the images of what the stored consumers know, by name. The same images mean the same knowledge.
func (s *Stream) Ledgers() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	images := make(map[string]string)
	for _, c := range s.consumers.all {
		if !c.settings.Volatile {
			var image changes
			c.ledger.image(image.put)
			images[c.name] = told(image.bytes())
		}
	}
	return images
}

// OftenCheckpointed makes an engine write checkpoints after few messages, on any store. One that does not fit ends the test.
func (o Options) OftenCheckpointed() Options {
	o.pace = pace{piece: 3, log: 200, always: true}
	o.Log = slog.New(strict{slog.DiscardHandler})
	return o
}

// strict is a log in which nothing may stand of checkpoints.
type strict struct{ slog.Handler }

func (strict) Enabled(context.Context, slog.Level) bool { return true }

func (strict) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if err, ok := a.Value.Any().(error); ok && errors.Is(err, errCheckpoint) {
			panic(err)
		}
		return true
	})
	return nil
}

func (h strict) WithAttrs([]slog.Attr) slog.Handler { return h }

// Messages visits what the index has.
func (s *Stream) Messages(visit func(seq uint64, subject []byte)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for m := range s.index.messages(0, nil) {
		visit(m.seq, s.index.subjects.name(m.subject))
	}
}

// Recent is how many bytes all streams keep of what was asked for.
func (e *Engine) Recent() int64 { return e.recent.Load() }
