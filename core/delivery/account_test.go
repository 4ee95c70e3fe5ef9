package delivery

import "testing"

func TestFanoutKeepsMaximumAndSum(t *testing.T) {
	t.Parallel()
	var f fanoutStats
	for _, n := range []int{2, 0, 7, 3} {
		f.add(n)
	}
	if f.max.Load() != 7 || f.total.Load() != 12 {
		t.Errorf("most %d, reached %d", f.max.Load(), f.total.Load())
	}
}
