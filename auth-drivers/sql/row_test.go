package sql

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

const year2100 int64 = 4102444800

func TestAnExpiryIsReadInEveryFormOfTheDatabases(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		want := time.Unix(rapid.Int64Range(1, year2100).Draw(t, "seconds"), 0).UTC()
		local := want.In(time.FixedZone("", 3600*rapid.IntRange(-12, 12).Draw(t, "zone")))
		for _, text := range []string{
			fmt.Sprint(want.Unix()), fmt.Sprint(float64(want.Unix())), want.Format(time.DateTime + ".000000"),
			local.Format(time.RFC3339), local.Format(time.DateTime + "-07"),
		} {
			if got, err := parseExpiry(text); !got.Equal(want) {
				t.Errorf("%s: got %v, %v", text, got, err)
			}
		}
	})
}

func FuzzExpiry(f *testing.F) {
	for _, text := range []string{"", "0", "null", "-infinity", "0001-01-01", "0000-00-00 00:00:00", "2030-01-01"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := parseExpiry(text); err == nil && got.IsZero() != strings.EqualFold(text, "infinity") {
			t.Errorf("%q gives %v", text, got)
		}
	})
}
