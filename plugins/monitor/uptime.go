package monitor

import (
	"strconv"
	"time"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// Uptime is a time in whole seconds, written with the largest unit first and all
// smaller ones present: 1y3d0h0m0s (monitoring, conventions).
type Uptime time.Duration

// AppendText implements encoding.TextAppender.
func (u Uptime) AppendText(dst []byte) ([]byte, error) {
	rest, started := time.Duration(max(u, 0)), false
	for _, unit := range [...]struct {
		of     time.Duration
		letter byte
	}{{year, 'y'}, {day, 'd'}, {time.Hour, 'h'}, {time.Minute, 'm'}, {time.Second, 's'}} {
		n := rest / unit.of
		rest -= n * unit.of
		started = started || n > 0 || unit.of == time.Second
		if started {
			dst = append(strconv.AppendInt(dst, int64(n), 10), unit.letter)
		}
	}
	return dst, nil
}

// MarshalText implements encoding.TextMarshaler.
func (u Uptime) MarshalText() ([]byte, error) { return u.AppendText(nil) }

// RoundTrip is a short time, written to the microsecond below a millisecond: 473µs.
type RoundTrip time.Duration

// AppendText implements encoding.TextAppender.
func (r RoundTrip) AppendText(dst []byte) ([]byte, error) {
	d := time.Duration(r)
	switch {
	case d <= 0 || d >= time.Millisecond:
		return append(dst, d.String()...), nil
	case d < time.Microsecond:
		return append(dst, "0s"...), nil
	}
	return append(strconv.AppendInt(dst, d.Microseconds(), 10), "µs"...), nil
}

// MarshalText implements encoding.TextMarshaler.
func (r RoundTrip) MarshalText() ([]byte, error) { return r.AppendText(nil) }
