package rights_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/subject"
)

func TestHiddenSubjectsOnlyGrowOnTheWay(t *testing.T) {
	t.Parallel()
	patterns := []string{"a", "a.*", "orders.>", "$KV.b.key", "\u00a0.x"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var block []byte
		var added []string
		for range 1 + random.IntN(3) {
			more := patterns[random.IntN(len(patterns)):]
			added = append(added, more...)
			block = rights.AddHidden(block, nil, more, []int64{-1, 80, 1000}[random.IntN(3)])
		}
		got := rights.ReadHidden(block)
		if !slices.Equal(got, added) && !slices.Contains(got, ">") {
			t.Fatalf("added %q, read %q", added, got)
		}
	}
}

func FuzzReadHidden(f *testing.F) {
	f.Add("orders.> a.*")
	f.Add("a..b")
	f.Fuzz(func(t *testing.T, value string) {
		block := "NATS/1.0\r\n" + rights.HiddenField + ": " + value + "\r\n\r\n"
		for _, pattern := range rights.ReadHidden([]byte(block)) {
			if !subject.ValidSubscription(pattern) {
				t.Errorf("%q yields %q", value, pattern)
			}
		}
	})
}
