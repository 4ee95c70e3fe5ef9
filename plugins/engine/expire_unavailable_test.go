package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
)

func TestMissingMessagesBlockWritesOnlyUntilTheyExpire(t *testing.T) {
	t.Parallel()
	settings := engine.Settings{MaxAge: time.Minute, MaxMessages: 3, DiscardNew: true}
	for seq := uint64(1); seq <= 3; seq++ {
		for _, restart := range []bool{false, true} {
			withLossFixture(t, fmt.Sprint(seq, restart), settings, func(h lossFixture) {
				h.publish("a", "b", "c")
				h.spoil(seq, missing)
				if restart {
					h.restart()
				}
				time.Sleep(50 * time.Second)
				h.expectGet(seq, engine.ErrUnavailable)
				time.Sleep(30 * time.Second)
				h.expectMessages(0)
				h.publish("d")
				if warnings := h.stream.Warnings(); len(warnings) > 0 || !h.has(4) {
					h.Errorf("the stream has %+v, and warns: %q", h.stream.State(), warnings)
				}
			})
		}
	}
}

func TestMissingMessageStaysWhileItMayBeYoung(t *testing.T) {
	t.Parallel()
	withLossFixture(t, "stopped", engine.Settings{MaxAge: time.Minute}, func(h lossFixture) {
		h.publish("a")
		time.Sleep(50 * time.Second)
		h.publish("b")
		h.spoil(2, missing)
		h.restart()
		time.Sleep(30 * time.Second)
		if err := h.stream.Refusing(); !errors.Is(err, engine.ErrUnavailable) {
			h.Errorf("the stream refuses with %v", err)
		}
		h.faults.damaged.Store(0)
		time.Sleep(20 * time.Second)
		h.expectGet(2, nil)
	})
}
