package api

import (
	"cmp"
	"fmt"
	"time"
)

// StreamRules is the context in which a stream's configuration is checked.
type StreamRules struct {
	// Pedantic refuses what would otherwise be corrected.
	Pedantic bool
	// MaxWindow bounds the window in which duplicates are recognised; 0 is no bound.
	MaxWindow time.Duration
	// Stream returns the configuration of a stream of the same account, nil when there is none.
	Stream func(name string) *StreamConfig
}

const (
	maxReplicas   = 5
	defaultWindow = 2 * time.Minute
	minWindow     = 100 * time.Millisecond // also of the age
	minMarkerTTL  = time.Second
)

func invalid(format string, a ...any) error {
	return ErrStreamInvalidConfig.With(fmt.Sprintf(format, a...))
}

func pedantic(format string, a ...any) error { return ErrPedantic.With(fmt.Sprintf(format, a...)) }

// Complete fills in defaults and validates the configuration of a new stream. It returns API errors. After an error the
// configuration may be partly completed.
func (c *StreamConfig) Complete(r *StreamRules) error {
	steps := []func(*StreamRules) error{
		c.checkTexts, c.completeLimits, c.completeWindow, c.checkDiscard, c.completeMarkers, c.completeFeatures,
		c.completeMirror, c.checkSources, c.checkExternals, c.checkCycles, c.completeSubjects, c.completeRepublish,
		c.checkTransform,
	}
	for _, step := range steps {
		if err := step(r); err != nil {
			return err
		}
	}
	c.Metadata = stampedMetadata(c.Metadata, c.RequiredLevel())
	return nil
}

// checkTexts checks name, description, metadata and placement.
func (c *StreamConfig) checkTexts(*StreamRules) error {
	switch {
	case !ValidName(c.Name):
		return invalid(`stream name is required and can not contain '.', '*', '>', '\', '/'`)
	case len(c.Name) > maxName:
		return invalid("stream name is too long, maximum allowed is %d", maxName)
	case len(c.Description) > maxDescription:
		return invalid("stream description is too long, maximum allowed is %d", maxDescription)
	}
	size := 0
	for key, value := range c.Metadata {
		size += len(key) + len(value)
	}
	if size > maxMetadata {
		return invalid("stream metadata exceeds maximum size of %d bytes", maxMetadata)
	}
	if p := c.Placement; p != nil {
		if p.Preferred != "" {
			return invalid("preferred server not permitted in placement")
		}
		if p.Cluster == "" && len(p.Tags) == 0 {
			c.Placement = nil
		}
	}
	return nil
}

// completeLimits normalizes unset limits to -1.
func (c *StreamConfig) completeLimits(r *StreamRules) error {
	c.Replicas = cmp.Or(c.Replicas, 1)
	switch {
	case c.Replicas > maxReplicas:
		return invalid("maximum replicas is %d", maxReplicas)
	case c.Replicas < 0:
		return ErrReplicasCountCannotBeNegative
	}
	return cmp.Or(
		completeLimit(r, "max_msgs", &c.MaxMsgs),
		completeLimit(r, "max_msgs_per_subject", &c.MaxPerSubject),
		completeLimit(r, "max_bytes", &c.MaxBytes),
		completeLimit(r, "max_msg_size", &c.MaxMsgSize),
		completeLimit(r, "max_consumers", &c.MaxConsumers),
	)
}

func completeLimit[N int | int32 | int64](r *StreamRules, field string, limit *N) error {
	if *limit < -1 && r.Pedantic {
		return pedantic("%s must be set to -1", field)
	}
	if *limit <= 0 {
		*limit = -1
	}
	return nil
}

// completeWindow sets the default duplicate window, and checks it against the maximum age.
func (c *StreamConfig) completeWindow(r *StreamRules) error {
	if c.Window == 0 && c.Mirror == nil && len(c.Sources) == 0 {
		c.Window = defaultWindow
		if r.MaxWindow > 0 && c.Window > r.MaxWindow {
			if r.Pedantic {
				return pedantic("duplicate window limits are higher than current limits")
			}
			c.Window = r.MaxWindow
		}
		if c.MaxAge > 0 && c.MaxAge < c.Window {
			if r.Pedantic {
				return pedantic("duplicate window cannot be bigger than max age")
			}
			c.Window = c.MaxAge
		}
	}
	switch {
	case c.MaxAge < 0:
		return invalid("max age can not be negative")
	case c.MaxAge > 0 && c.MaxAge < minWindow:
		return invalid("max age needs to be >= %v", minWindow)
	case c.Window < 0:
		return invalid("duplicates window can not be negative")
	case c.MaxAge > 0 && c.Window > c.MaxAge:
		return invalid("duplicates window can not be larger then max age")
	case r.MaxWindow > 0 && c.Window > r.MaxWindow:
		return invalid("duplicates window can not be larger then server limit of %v", r.MaxWindow)
	case c.Window > 0 && c.Window < minWindow:
		return invalid("duplicates window needs to be >= %v", minWindow)
	}
	return nil
}

// checkDiscard checks the settings that decide which messages are removed.
func (c *StreamConfig) checkDiscard(*StreamRules) error {
	switch {
	case c.DenyPurge && c.AllowRollup:
		return invalid("roll-ups require the purge permission")
	case c.AllowCounter && c.Discard == DiscardNew && !c.Sealed: // sealing implies it
		return invalid("counter stream cannot use discard new")
	case c.AllowCounter && c.AllowMsgTTL:
		return invalid("counter stream cannot use message TTLs")
	case c.AllowCounter && c.AllowSchedules:
		return invalid("counter stream cannot use message schedules")
	case c.AllowCounter && c.Retention != LimitsRetention:
		return invalid("counter stream can only use limits retention")
	case c.DiscardNewPerSubject && c.Discard != DiscardNew:
		return invalid("discard new per subject requires discard new policy to be set")
	case c.DiscardNewPerSubject && c.MaxPerSubject <= 0:
		return invalid("discard new per subject requires max msgs per subject > 0")
	}
	return nil
}

// completeMarkers enables the features that delete markers need.
func (c *StreamConfig) completeMarkers(r *StreamRules) error {
	switch {
	case c.MarkerTTL == 0:
		return nil
	case c.MarkerTTL < 0:
		return invalid("subject delete marker TTL must not be negative")
	case c.MarkerTTL < minMarkerTTL:
		return invalid("subject delete marker TTL must be at least 1 second")
	case r.Pedantic && !c.AllowMsgTTL:
		return invalid("subject delete marker cannot be set if message TTLs are disabled")
	case r.Pedantic && !c.AllowRollup:
		return invalid("subject delete marker cannot be set if roll-ups are disabled")
	}
	c.AllowMsgTTL = true
	c.allowRollup()
	return nil
}

// allowRollup permits roll-ups because something else needs them. In a sealed stream, nothing does.
func (c *StreamConfig) allowRollup() {
	if !c.AllowRollup && !c.Sealed {
		c.AllowRollup, c.DenyPurge = true, false
	}
}

// completeFeatures checks the compatibility of counters, schedules and asynchronous writes with other options.
func (c *StreamConfig) completeFeatures(r *StreamRules) error {
	if c.AllowSchedules {
		switch {
		case c.Discard == DiscardNew && !c.Sealed: // sealing implies it
			return invalid("message scheduling cannot use discard new")
		case r.Pedantic && !c.AllowRollup:
			return invalid("message scheduling cannot be set if roll-ups are disabled")
		}
		c.allowRollup()
	}
	if c.AllowCounter && c.AllowMsgTTL { // switched on by delete markers
		return invalid("counter stream cannot use message TTLs")
	}
	if c.PersistMode == AsyncPersistMode {
		switch {
		case c.Storage != FileStorage:
			return invalid("async persist mode is only supported on file storage")
		case c.Replicas > 1:
			return invalid("async persist mode is not supported on replicated streams")
		case c.AllowAtomic:
			return invalid("async persist mode is not supported with atomic batch publish")
		}
	}
	return nil
}
