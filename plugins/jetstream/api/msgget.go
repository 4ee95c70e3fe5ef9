package api

import "github.com/trellismq/trellis/core/subject"

// Selects reports whether the request selects a message or a start position.
func (r *MsgGetRequest) Selects() bool {
	return r.Seq != 0 || r.LastFor != "" || r.NextFor != "" || r.StartTime != nil
}

// Conflicting reports whether the request selects one message in two ways.
func (r *MsgGetRequest) Conflicting() bool {
	return r.Seq != 0 && (r.LastFor != "" || r.StartTime != nil) ||
		r.LastFor != "" && (r.StartTime != nil || r.NextFor != "")
}

// ConflictingBatch reports whether the request wants several messages in two ways.
func (r *MsgGetRequest) ConflictingBatch() bool {
	return r.LastFor != "" && (r.Batch != 0 || len(r.MultiLast) > 0) || r.NextFor != "" && len(r.MultiLast) > 0 ||
		r.UpToSeq != 0 && r.UpToTime != nil
}

// Captures reports whether the stream can have messages on a subject, which may have wildcards.
func (c *StreamConfig) Captures(name string) bool {
	if !subject.ValidSubscription(name) {
		return false
	}
	for _, own := range c.Subjects {
		if subject.Intersects(own, name) {
			return true
		}
	}
	return false
}
