package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Validate returns an error when the driver describes what cannot be: ticks too close together, a cache key with
// fields that it does not read, or one although equal attempts may get different answers.
func (d *Description) Validate() error {
	if d.Tick != 0 && d.Tick < time.Second {
		return fmt.Errorf("tick interval %v is below the minimum of one second", d.Tick)
	}
	if len(d.CacheKey) == 0 {
		return nil
	}
	for _, field := range d.CacheKey {
		if field != ReadsClient && !slices.Contains(d.Reads, field) {
			return errors.New("the cache key contains a field that the driver does not read")
		}
	}
	switch {
	case slices.Contains(d.Reads, ReadsSignature):
		return errors.New("a driver that reads signatures cannot have a cache key: every signature differs")
	case d.Capabilities&Reviews != 0:
		return errors.New("a driver that reviews cannot have a cache key: its results depend on other drivers")
	case d.Capabilities&KeepsDocuments != 0:
		return errors.New("a driver that keeps documents cannot have a cache key: its results depend on them")
	}
	return nil
}

// Deciding returns a copy of an attempt in which everything is blank that does not decide the answer, by the
// driver's CacheKey.
func (d *Description) Deciding(attempt *Attempt) *Attempt {
	a := attempt.Only(d.CacheKey...)
	a.ID = 0
	a.Before = nil
	a.Judged = nil
	a.Remote = netip.AddrPortFrom(a.Remote.Addr(), 0)
	if !slices.Contains(d.CacheKey, ReadsClient) {
		a.Name = ""
		a.Lang = ""
		a.Version = ""
		a.Protocol = 0
	}
	return a
}
