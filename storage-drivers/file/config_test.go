package file

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
)

func TestSizesFitTheFileSystem(t *testing.T) {
	for name, test := range map[string]struct {
		given    string
		capacity int64
		want     [3]int64 // journal, segment, reserve
	}{
		"unknown": {"", 0, [3]int64{128 << 20, 64 << 20, 1 << 30}},
		"large":   {"", 1 << 40, [3]int64{128 << 20, 64 << 20, 1 << 30}},
		"small":   {"", 1<<30 + 12345, [3]int64{16 << 20, 16 << 20, 64 << 20}},
		"tiny":    {"", 1 << 20, [3]int64{64 << 10, 64 << 10, 64 << 10}},
		"given":   {`, "journal_size": 134217728, "reserve": 0`, 1 << 30, [3]int64{128 << 20, 16 << 20, 0}},
	} {
		read, err := conformance.Settings(t, table, `{"dir": "data"`+test.given+`}`)
		if err != nil {
			t.Fatal(err)
		}
		if c := configure(read, test.capacity); [3]int64{c.journal, c.segment, c.reserve} != test.want {
			t.Errorf("%s: %+v, want %v", name, c, test.want)
		}
	}
}
