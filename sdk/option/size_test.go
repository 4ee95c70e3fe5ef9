package option

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestASizeIsItsNumberTimesItsUnit(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	units := []string{"B", "K", "Mi", "gb", "TiB"}
	for range 1000 {
		eighths, unit := random.Int64N(1<<20), random.IntN(len(units))
		text := fmt.Sprintf("%.3f%.*s%s", float64(eighths)/8, random.IntN(2), " ", units[unit])
		if got, err := parseSize(text); err != nil || got != eighths<<(10*unit)/8 {
			t.Fatalf("%q: got %d, %v", text, got, err)
		}
	}
}

func FuzzSizeMatchesFloatArithmetic(f *testing.F) {
	for _, seed := range []string{"1.5GB", "10 Gi", "-.5k", "1..2M", "+-1K", "8EiB", "1e3K"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseSize(text)
		if err != nil || text == "" {
			return
		}
		number, unit := cutSuffix(text)
		factor, _ := sizeUnit(unit)
		value, err := strconv.ParseFloat(number, 64)
		if want := value * float64(factor); err != nil || math.Abs(float64(got)-want) > 1+math.Abs(want)/1e9 {
			t.Fatalf("%q: got %d, want %v, %v", text, got, want, err)
		}
	})
}
