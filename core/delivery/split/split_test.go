package split

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

func TestMarksAndBundlesAreReadBack(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(5, 0))
	for range 200 {
		mark := Mark{ID: random.Uint64(), Parts: random.Uint32()}
		queues := []string{"", "a", "$ $", "1.0 $"}[random.IntN(4)]
		if _, _, found := CutMark([]byte(queues)); found {
			t.Fatalf("the groups %q are taken for a mark", queues)
		}
		list := mark.Append([]byte(queues))
		got, rest, found := CutMark(list)
		if !found || got != mark || string(rest) != queues || len(list) > len(queues)+MaxMarkSize {
			t.Fatalf("%q is read as %v, %q, %v", list, got, rest, found)
		}
		var bundle Bundle
		var parts []transform.Message
		for range random.IntN(4) {
			m := transform.Message{Subject: list, Payload: bytes.Repeat(list, 1+random.IntN(20))}
			parts = append(parts, m)
			bundle = bundle.Append(m)
		}
		if !reflect.DeepEqual(bundle.Parts(), parts) {
			t.Fatalf("%q is read as %q", parts, bundle.Parts())
		}
	}
}

func FuzzMarkAndBundle(f *testing.F) {
	f.Add([]byte("q 1f.3 $ $"))
	f.Add([]byte(Bundle(nil).Append(transform.Message{Subject: []byte("a")})))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, rest, _ := CutMark(data); !bytes.HasPrefix(data, rest) {
			t.Errorf("%q leaves %q", data, rest)
		}
		if parts := Bundle(data).Parts(); 4*len(parts) > len(data) {
			t.Errorf("%q has %d parts", data, len(parts))
		}
	})
}
