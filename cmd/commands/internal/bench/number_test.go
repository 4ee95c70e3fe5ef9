package bench

import "testing"

func TestNumber(t *testing.T) {
	for text, want := range map[string]int{
		"0": 0, "7": 7, "10k": 10_000, "1M": 1_000_000, "64kb": 64 << 10, "1MiB": 1 << 20,
	} {
		if got, err := number("size", text, 0); err != nil || got != want {
			t.Errorf("%s: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "k", "many", "1x", "1kx", "-1", "1.5k", "3g", "99999999999", "1eb"} {
		if got, err := number("size", text, 0); err == nil {
			t.Errorf("%q: got %d", text, got)
		}
	}
	if _, err := number("msgs", "0", 1); err == nil {
		t.Error("less than the least was accepted")
	}
}
