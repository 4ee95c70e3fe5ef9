package peerproto

import (
	"fmt"
	"slices"
	"time"
)

// Mode is a compression mode or level.
type Mode string

// The modes. Uncompressed is a level of Auto, and still uses S2 framing.
const (
	NotSupported Mode = "not supported"
	Off          Mode = "off"
	Accept       Mode = "accept"
	Auto         Mode = "s2_auto"
	Uncompressed Mode = "s2_uncompressed"
	Fast         Mode = "s2_fast"
	Better       Mode = "s2_better"
	Best         Mode = "s2_best"
)

// autoLevels are the levels of Auto by rising round-trip time.
var autoLevels = [...]Mode{Uncompressed, Fast, Better, Best}

var defaultThresholds = []time.Duration{10 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond}

// Framed reports whether m uses S2 framing.
func (m Mode) Framed() bool { return m == Auto || slices.Contains(autoLevels[:], m) }

// Compression is the compression setting of one side.
type Compression struct {
	Mode Mode
	// Thresholds are the largest round-trip times for the levels of Auto; 0 skips a level. Nil selects the defaults.
	Thresholds []time.Duration
}

// Validate reports an unknown mode or unusable thresholds.
func (c Compression) Validate() error {
	if c.Mode == Uncompressed || !c.Mode.Framed() && c.Mode != Off && c.Mode != Accept && c.Mode != NotSupported {
		return fmt.Errorf("unsupported compression mode %q", c.Mode)
	}
	if c.Mode != Auto || len(c.Thresholds) == 0 {
		return nil
	}
	used := slices.DeleteFunc(slices.Clone(c.Thresholds), func(d time.Duration) bool { return d == 0 })
	switch {
	case len(used) == 0:
		return fmt.Errorf("compression mode %q requires at least one RTT threshold", c.Mode)
	case !slices.IsSorted(used):
		return fmt.Errorf("RTT threshold values %v should be in ascending order", c.Thresholds)
	case len(c.Thresholds) > len(autoLevels):
		return fmt.Errorf("compression mode %q should have no more than %d RTT thresholds: %v",
			c.Mode, len(autoLevels), c.Thresholds)
	}
	return nil
}

// Negotiate returns the mode of this side, given the mode in the peer's INFO.
func (c Compression) Negotiate(peer Mode) (Mode, error) {
	switch {
	case peer == "", peer == NotSupported, c.Mode == NotSupported:
		return NotSupported, nil
	case peer == Off, c.Mode == Off, peer == Accept && c.Mode == Accept:
		return Off, nil
	case peer != Accept && !peer.Framed():
		return "", fmt.Errorf("unsupported route compression mode %q", peer)
	case c.Mode != Accept:
		return c.Mode, nil
	case peer == Auto:
		return Fast, nil
	}
	return peer, nil
}

// Level returns the level to write with: the mode, or for Auto the level that suits the round-trip time.
func (c Compression) Level(rtt time.Duration) Mode {
	if c.Mode != Auto {
		return c.Mode
	}
	thresholds := c.Thresholds
	if len(thresholds) == 0 {
		thresholds = defaultThresholds
	}
	last := 0
	for i, limit := range thresholds {
		if limit == 0 {
			continue
		}
		if rtt <= limit {
			return autoLevels[i]
		}
		last = i
	}
	if last >= len(defaultThresholds)-1 { // the best level needs no threshold of its own
		return Best
	}
	return autoLevels[last]
}
