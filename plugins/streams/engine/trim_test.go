package engine_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// internalLogBytes returns the size of all logs but that of the messages.
func (h *fixture) internalLogBytes() (bytes uint64) {
	h.Helper()
	session, err := h.stores.Open(context.Background(), "main")
	if err != nil {
		h.Fatal(err)
	}
	if err := storage.EachLog(context.Background(), session, func(l *storage.LogInfo) error {
		if !strings.HasSuffix(l.Label, "A/S") {
			bytes += l.Bytes
		}
		return nil
	}); err != nil {
		h.Fatal(err)
	}
	return bytes
}

// idle lets time pass without a request.
func (h *fixture) idle(d time.Duration) {
	for range d / time.Second {
		h.clock.Advance(time.Second)
		synctest.Wait()
	}
}

func TestInternalLogsOfAnIdleStreamShrink(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*fixture, *engine.Consumer){
		"while running":   func(*fixture, *engine.Consumer) {},
		"after a restart": func(h *fixture, _ *engine.Consumer) { h.restart() },
		"after the last consumer is deleted": func(h *fixture, c *engine.Consumer) {
			if err := c.Delete(context.Background()); err != nil {
				h.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := build(t, openStore(t, "memory", ""), engine.Settings{MaxMessages: 10, Duplicates: time.Minute})
				defer func() { h.close(); _ = h.stores.Close() }()
				publish := func(id int) engine.Outcome {
					return h.frontend.tryPublish(h.stream, "a", "", func(m *engine.Message) { m.ID = fmt.Append(nil, id) })
				}
				c := h.consumer("C", engine.ConsumerSettings{AckWait: time.Hour})
				for id := range 1500 {
					seq := publish(id).Seq
					h.expect(c, 1, seq)
					h.ack(c, engine.Ack, seq)
					for len(h.frontend.ready) > 0 {
						<-h.frontend.ready
					}
				}
				then(h, c)

				h.idle(45 * time.Second)
				if o := publish(0); !o.Duplicate {
					t.Errorf("an ID within the window was forgotten: %+v", o)
				}
				if bytes := h.internalLogBytes(); bytes < 1500*16 {
					t.Errorf("the logs have %d bytes, too few for the IDs", bytes)
				}
				h.idle(45 * time.Second)
				if bytes := h.internalLogBytes(); bytes > 6<<10 {
					t.Errorf("the logs have %d bytes after the window has passed", bytes)
				}

				digest := h.stream.Digest()
				if h.restart(); h.stream.Digest() != digest {
					t.Error("the stream differs after a restart")
				}
				if o := publish(0); o.Duplicate || o.Seq != 1501 {
					t.Errorf("an expired ID: %+v", o)
				}
				h.expect(h.consumer("D", engine.ConsumerSettings{AckWait: time.Hour}), 1, 1492)
			})
		})
	}
}
