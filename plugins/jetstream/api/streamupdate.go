package api

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Succeed checks that the completed configuration may replace old, and applies the settings that sealing implies.
func (c *StreamConfig) Succeed(old *StreamConfig) error {
	switch {
	case c.Name != old.Name:
		return invalid("stream configuration name must match original")
	case c.Storage != old.Storage:
		return invalid("stream configuration update can not change storage type")
	case c.Retention != old.Retention && (c.Retention == WorkQueueRetention || old.Retention == WorkQueueRetention):
		return invalid("stream configuration update can not change retention policy to/from workqueue")
	case old.Sealed && !c.Sealed:
		return invalid("stream configuration update can not unseal a sealed stream")
	case old.DenyDelete && !c.DenyDelete:
		return invalid("stream configuration update can not cancel deny message deletes")
	case old.DenyPurge && !c.DenyPurge:
		return invalid("stream configuration update can not cancel deny purge")
	case c.Mirror != nil && !sameSource(c.Mirror, old.Mirror):
		return ErrStreamMirrorNotUpdatable
	case old.AllowMsgTTL && !c.AllowMsgTTL:
		return invalid("message TTL status can not be disabled")
	case old.AllowCounter != c.AllowCounter:
		return invalid("stream configuration update can not change message counter setting")
	case old.AllowSchedules && !c.AllowSchedules:
		return invalid("message schedules can not be disabled")
	case old.PersistMode != c.PersistMode:
		return invalid("stream configuration update can not change persist mode")
	case c.MirrorDirect && old.Mirror == nil && !old.MirrorDirect: // a former mirror may keep it
		return invalid("stream has no mirror but does have mirror direct")
	}
	if err := c.checkAddedSources(old); err != nil {
		return err
	}
	if c.Sealed {
		c.MaxAge, c.Discard = 0, DiscardNew
		c.DenyDelete = true
		c.DenyPurge = true
		c.AllowRollup = false
	}
	return nil
}

// checkAddedSources is CheckFilters for the filters that old lacks. A stored one may be invalid.
func (c *StreamConfig) checkAddedSources(old *StreamConfig) error {
	stored := make(map[string]bool)
	for _, s := range old.Sources {
		stored[s.FilterSubject] = true
	}
	isStored := func(s *StreamSource) bool { return stored[s.FilterSubject] }
	added := StreamConfig{Sources: slices.DeleteFunc(slices.Clone(c.Sources), isStored)}
	return added.CheckFilters()
}

// sameSource reports whether two sources, either of which may be nil, are the same.
func sameSource(a, b *StreamSource) bool {
	one, err := json.Marshal(a.withUTC())
	if err != nil {
		return false
	}
	other, err := json.Marshal(b.withUTC())
	return err == nil && bytes.Equal(one, other)
}

// withUTC returns the source, which may be nil, with its start time in UTC.
func (s *StreamSource) withUTC() *StreamSource {
	if s == nil || s.StartTime == nil {
		return s
	}
	converted := *s
	converted.StartTime = new(s.StartTime.UTC())
	return &converted
}
