package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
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

func TestMissingMessageIsGivenUpOnlyIfItHasExpiredForCertain(t *testing.T) {
	t.Parallel()
	const maxAge = 20 * time.Second
	for name, test := range map[string]struct {
		settings engine.Settings
		ttls     [2]time.Duration
		noExpiry bool
		want     string
	}{
		"expired":      {settings: engine.Settings{MaxAge: maxAge}, want: "3:young"},
		"no age limit": {want: "1:a 2:b 3:young"},
		"importing": {
			settings: engine.Settings{MaxAge: maxAge, Importing: true}, want: "1:a 2:b 3:young",
		},
		"sealed":           {settings: engine.Settings{MaxAge: maxAge, Sealed: true}, want: "1:a 2:b 3:young"},
		"opened by a tool": {settings: engine.Settings{MaxAge: maxAge}, noExpiry: true, want: "1:a 2:b 3:young"},
		"it never expires": {
			engine.Settings{MaxAge: maxAge}, [2]time.Duration{engine.Never}, false, "1:a 2:b 3:young",
		},
		"it has a longer TTL": {engine.Settings{MaxAge: maxAge}, [2]time.Duration{time.Hour}, false, "3:young"},
		"the next one never does": {
			engine.Settings{MaxAge: maxAge}, [2]time.Duration{0, engine.Never}, false, "2:b 3:young",
		},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{Importing: test.settings.Importing})
			s.try("a", expiring(test.ttls[0]))
			s.try("b", expiring(test.ttls[1]))
			s.elapse(maxAge - time.Second)
			s.publish("young")
			s.update(test.settings)
			s.damage(layout.Messages, missing, 1)
			s.options.NoExpiry = test.noExpiry
			s.reboot()
			want(t, "messages before the age limit", s.contents(), "1:a 2:b 3:young")
			s.elapse(15 * time.Second)
			want(t, "messages", s.contents(), test.want)
			removed := test.want[0] != '1'
			want(t, "serves", s.stream.Refusing() == nil, removed)
			want(t, "reported", s.log.count("Removed unavailable messages") == 1, removed)
			want(t, "is unavailable", s.stream.Unavailable() != nil, !removed)
		})
	}
}

func TestExpiryPassesMissingMessagesOnlyUpToAnOldOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{MaxAge: 20 * time.Second}, "a", "a", "a", "a")
		s.elapse(10 * time.Second)
		s.publish("b", "b", "b")
		s.damage(layout.Messages, missing, 1, 2, 3, 5, 6)
		s.elapse(11 * time.Second)
		want(t, "messages", s.contents(), "5:b 6:b 7:b")
		s.elapse(10 * time.Second)
		want(t, "messages later", s.contents(), "")
	})
}

func TestMarkTellsThatTheMissingLastMessageHasExpired(t *testing.T) {
	t.Parallel()
	for marked, left := range map[bool]string{true: "", false: "1:a"} {
		subtest(t, fmt.Sprint("marked ", marked), func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{MaxAge: time.Minute}, "a")
			s.damage(layout.Messages, missing, 1)
			s.stop()
			if !marked {
				s.marks.Forget(s.stream.ID())
			}
			s.clock.Advance(2 * time.Minute)
			s.reboot()
			s.elapse(time.Second)
			want(t, "messages", s.contents(), left)
		})
	}
}
