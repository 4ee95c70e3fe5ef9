package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Validate returns an error if the tick interval is too short, if the cache key has a field that the driver does not
// read, or if there is a cache key although equal attempts may get different verdicts.
func (d *Description) Validate() error {
	if d.Tick != 0 && d.Tick < time.Second {
		return fmt.Errorf("tick interval %v is below the minimum of one second", d.Tick)
	}
	if d.AuthorizesWith != "" && (d.Options == nil || d.Options.Lookup(d.AuthorizesWith) == nil) {
		return fmt.Errorf("the driver authorizes with the option %q, which it does not have", d.AuthorizesWith)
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

// Deciding returns a copy of attempt with only the fields that determine the verdict, according to CacheKey.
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
