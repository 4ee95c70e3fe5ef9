package transforms

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/transform"
)

// The last messages are kept, as copies, within both bounds.
func TestQuarantineIsBounded(t *testing.T) {
	for size, want := range map[int]int{1: quarantineMessages, quarantineBytes / 3: 2, quarantineBytes + 1: 1} {
		var l stats
		m := &transform.Message{Payload: make([]byte, size)}
		for range want + 2 {
			q := newQuarantined(time.Time{}, new(transform.Batch), m, io.EOF)
			l.quarantine(slog.New(slog.DiscardHandler), time.Time{}, keptMessage{Quarantined: q}, "")
			m.Payload[0]++
		}
		if len(l.kept) != want || l.kept[0].Payload[0] != 2 {
			t.Errorf("of %d bytes: %d are kept from number %d on, want %d from 2", size, len(l.kept), l.kept[0].Payload[0], want)
		}
	}
}
