package s3

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestExpirationIsTheSameInstantInEachForm(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		zone := time.FixedZone("", 15*60*rapid.IntRange(-48, 56).Draw(t, "quarter hours"))
		want := time.Unix(rapid.Int64Range(0, 1<<33).Draw(t, "seconds"), 0).In(zone)
		layout := rapid.SampledFrom([]string{
			"2006-01-02T15:04:05", "2006-01-02 15:04:05.000000", "20060102T150405", "Mon, 02 Jan 2006 15:04:05",
		}).Draw(t, "time") + rapid.SampledFrom([]string{"Z07:00", "-07:00", "-0700", " -0700"}).Draw(t, "zone")
		text := want.Format(layout)
		if got, err := parseExpiration(text); err != nil || !got.Equal(want) {
			t.Fatalf("%s gives %v, %v", text, got, err)
		}
	})
}

func FuzzExpiration(f *testing.F) {
	f.Add("2031-02-03T04:05:00.5+01:30")
	f.Add("Mon, 03 Feb 2031 04:05:00 GMT")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseExpiration(text)
		want, standardErr := time.Parse(time.RFC3339, text)
		if standardErr == nil && (err != nil || !got.Equal(want)) {
			t.Errorf("%q gives %v, %v", text, got, err)
		}
	})
}
