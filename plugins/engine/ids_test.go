package engine

import (
	"reflect"
	"slices"
	"strconv"
	"testing"
)

func TestAnIDTakesFortyBytesAtMost(t *testing.T) {
	t.Parallel()
	const n = 52_000 // the parts of the table have just been split, and are at their emptiest
	i := newIDs(identity{})
	for seq := range uint64(n) {
		i.add(i.hash(strconv.AppendUint(nil, seq, 10)), seq+1, 0)
	}
	bytes := 0
	for _, c := range i.chunks {
		bytes += cap(c.entries)*int(reflect.TypeFor[idEntry]().Size()) + cap(c.after)*4
	}
	for _, p := range slices.Compact(i.table.parts) {
		bytes += cap(p.numbers)*4 + cap(p.tags)
	}
	if bytes > 40*n {
		t.Errorf("an id takes %.1f bytes", float64(bytes)/n)
	}
}
