package program

import "testing"

func TestPace(t *testing.T) {
	const mega = 1 << 20
	for _, c := range []struct {
		live, scanned uint64
		want          int
	}{
		{0, 0, 100},
		{10 * mega, mega, 100},
		{1000 * mega, 990 * mega, 100},
		{100 * mega, 4 * mega, 20},
		{1000 * mega, 484 * mega, 50},
	} {
		if got := gcPercent(c.live, c.scanned); got != c.want {
			t.Errorf("%d MiB, %d of them with pointers: %d %%, want %d", c.live/mega, c.scanned/mega, got, c.want)
		}
	}
}
