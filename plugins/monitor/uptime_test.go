package monitor

import (
	"testing"
	"time"
)

func TestUptime(t *testing.T) {
	t.Run("spec 04 #15 uptime format", func(t *testing.T) {
		const day = 24 * time.Hour
		for d, want := range map[time.Duration]string{
			-time.Second:                          "0s",
			0:                                     "0s",
			999 * time.Millisecond:                "0s",
			59*time.Second + 999*time.Millisecond: "59s",
			time.Minute:                           "1m0s",
			3*time.Minute + 4*time.Second:         "3m4s",
			time.Hour:                             "1h0m0s",
			time.Hour + 5*time.Second:             "1h0m5s",
			day:                                   "1d0h0m0s",
			2*day + time.Second:                   "2d0h0m1s",
			365 * day:                             "1y0d0h0m0s",
			366 * day:                             "1y1d0h0m0s",
			368 * day:                             "1y3d0h0m0s",
		} {
			if got, err := Uptime(d).MarshalText(); err != nil || string(got) != want {
				t.Errorf("%v: %s, want %s", d, got, want)
			}
		}
	})
}

func TestRoundTrip(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", 120_789: "120µs", 999: "0s", 999_999: "999µs", 1_333_179_833: "1.333179833s", 1_000_001: "1.000001ms",
	} {
		if got, err := RoundTrip(d).MarshalText(); err != nil || string(got) != want {
			t.Errorf("%d: %s, want %s", d, got, want)
		}
	}
}
