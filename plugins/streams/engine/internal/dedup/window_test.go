package dedup

import (
	"reflect"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

func TestAnIDTakesFortyBytesAtMost(t *testing.T) {
	t.Parallel()
	const n = 52_000 // the shards of the table have just been split, and are at their emptiest
	w := NewWindow(layout.StreamID{})
	for seq := range uint64(n) {
		w.Add(Entry{Hash: w.Hash(strconv.AppendUint(nil, seq, 10)), Seq: seq + 1})
	}
	bytes := w.table.Bytes()
	for _, c := range w.chunks {
		bytes += cap(c.slots)*int(reflect.TypeFor[slot]().Size()) + cap(c.offsets)*4
	}
	if bytes > 40*n {
		t.Errorf("an ID takes %.1f bytes", float64(bytes)/n)
	}
}
