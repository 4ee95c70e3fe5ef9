package index

import (
	"reflect"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// A message takes 8 bytes, with a million subjects, a header and 16 KiB, too.
func TestBytesOfRows(t *testing.T) {
	t.Parallel()
	const messages = 1_000_000
	var r rows
	for i := range uint32(messages) {
		r.append(uint64(i+1), cell{subject: SubjectID(i + 1), back: 10 * i, size: 16<<10 | headerFlag})
	}
	bytes := 8 * cap(r.blocks)
	for _, b := range r.blocks {
		rows := b.resident
		bytes += int(reflect.TypeFor[block]().Size()+reflect.TypeFor[table]().Size()) +
			8*cap(rows.low) + 4*cap(rows.high) + 4*cap(rows.offsets)
	}
	if each := float64(bytes) / messages; each > 8.1 {
		t.Errorf("%.2f bytes for a message", each)
	}
}

// Columns keep every bit, whatever a row and its neighbours had before.
func TestColumns(t *testing.T) {
	t.Parallel()
	cells := rapid.Custom(func(t *rapid.T) cell {
		return cell{
			SubjectID(rapid.Uint32().Draw(t, "subject")), rapid.Uint32().Draw(t, "back"),
			Size(rapid.Uint32().Draw(t, "size")),
		}
	})
	proptest.Check(t, func(t *rapid.T) {
		var c columns
		want := rapid.SliceOfN(cells, 1, 20).Draw(t, "cells")
		for _, v := range want {
			c.push(v)
		}
		for row, v := range rapid.MapOf(rapid.IntRange(0, len(want)-1), cells).Draw(t, "changes") {
			c.set(row, v)
			want[row] = v
		}
		for row, v := range want {
			if got := c.cell(row); got != v {
				t.Fatalf("row %d is %x, want %x", row, got, v)
			}
		}
	})
}

// BenchmarkIndex is what the index takes for a message among a million.
func BenchmarkIndex(b *testing.B) {
	const messages, subjects = 1 << 20, 1000
	fill := func() *Index {
		x := New(nil)
		for seq := uint64(1); seq <= subjects; seq++ {
			x.Add(seq, strconv.AppendUint(nil, seq, 10), 128)
		}
		for seq := uint64(subjects + 1); seq <= messages; seq++ {
			x.link(Message{seq, SubjectID(seq%subjects + 1), 128})
		}
		return x
	}
	x := fill()
	f := x.NewFilter("7")
	measure := func(name string, all func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				all()
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/messages, "ns/op")
		})
	}
	measure("enter", func() { fill() })
	measure("count", func() { x.Count(1, f) })
	measure("next", func() {
		for seq := x.Next(1, f); seq != 0; {
			seq = x.Next(seq+1, f)
		}
	})
	measure("get", func() {
		for i := range uint64(messages) {
			x.Get(i * 7919 % messages)
		}
	})
}
