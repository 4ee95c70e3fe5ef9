package hashtable

import (
	"math/rand/v2"
	"testing"
)

// Through growth, splits and removals, the table finds exactly the references that a map has.
func TestTableMatchesAMap(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*Table){
		"growing":   func(*Table) {},
		"reserved":  func(table *Table) { table.Reserve(refs / 2) },
		"bulk load": func(table *Table) { table.Bound = refs },
	} {
		t.Run(name, func(t *testing.T) { compareWithMap(t, prepare) })
	}
}

const refs = 20_000

func compareWithMap(t *testing.T, prepare func(*Table)) {
	random := rand.New(rand.NewPCG(1, 2))
	hash := func(ref uint32) uint64 { return rand.NewPCG(uint64(ref/4), 7).Uint64() } // four share each hash
	table, model := Table{Hash: hash}, make(map[uint32]bool)
	prepare(&table)
	for range 10 * refs {
		ref := (1 + random.Uint32N(refs)) * 5 / 3
		found := table.Find(hash(ref), func(other uint32) bool { return other == ref })
		switch {
		case (found == ref) != model[ref]:
			t.Fatalf("looking for %d found %d; present: %v", ref, found, model[ref])
		case !model[ref]:
			table.Add(hash(ref), ref)
			model[ref] = true
		case random.IntN(3) == 0:
			table.Remove(hash(ref), ref)
			delete(model, ref)
		}
	}
	if each := float64(table.Bytes()) / float64(len(model)); len(table.shards) < 8 || each > 10 {
		t.Errorf("%d shards, %.1f bytes per entry", len(table.shards), each)
	}
}
