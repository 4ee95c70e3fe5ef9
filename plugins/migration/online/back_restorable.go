package online

import (
	"bytes"
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file finds the messages that a restore refuses or drops, or that nats-server misreads.

// A restore drops each message whose ttlHeader has passed, even if the stream does not allow TTLs. nats-server compares
// names with their case, so it does not act on inertTTLHeader.
const ttlHeader, inertTTLHeader = "Nats-TTL", "Nats-Ttl"

// examineMessages reads the original if that is likely to find such a message, and always in a dry run. Otherwise,
// the copy fails at such a message.
func (s *backStream) examineMessages(ctx context.Context) error {
	s.disarmsTTLs = false
	limit := s.account.to.conn.MaxPayload()
	hasLowerLimit := limit < s.account.from.conn.MaxPayload()
	// A stream that does not allow TTLs gets them from an upstream. It may have been given --ignore after a dry run.
	mayHaveTTLs := !s.config.AllowMsgTTL && (len(originsOf(s.config)) > 0 || s.back.migration.ignores(s.name))
	if !s.back.isDryRun && !hasLowerLimit && !mayHaveTTLs && !s.config.AllowSchedules {
		return nil
	}
	var largestSeq, overflowingSeq uint64
	var largest, outlived int64
	err := s.scan(ctx, func(m *archive.Item) {
		s.back.examined.add(messageOf(m))
		if size := int64(len(m.Header) + len(m.Payload)); size > largest {
			largestSeq, largest = m.Seq, size
		}
		if !s.config.AllowMsgTTL && hasOutlivedTTL(m.Header, time.Unix(0, m.Time)) {
			outlived++
		}
		if s.config.AllowSchedules && overflowingSeq == 0 && hasOverflowingSchedule(m.Header) {
			overflowingSeq = m.Seq
		}
	})
	if err != nil {
		return err
	}
	if outlived > 0 {
		s.disarmsTTLs = true
		s.differs(s.name, "it keeps %d messages whose %s has passed, and nats-server restores those only if that "+
			"header is renamed to %s", outlived, ttlHeader, inertTTLHeader)
	}
	if overflowingSeq > 0 {
		s.refuses("its message %d is a schedule for a time after the year 2262, and nats-server would take that for "+
			"another time: delete the message, or publish it again with an earlier time", overflowingSeq)
	}
	if largest > limit {
		return finalf("its message %d has %d bytes, and nats-server takes %d: raise max_payload on nats-server",
			largestSeq, largest, limit)
	}
	return nil
}

// hasOverflowingSchedule reports whether a header block schedules its message for a time that nats-server misreads.
func hasOverflowingSchedule(block []byte) bool {
	text, isOnce := bytes.CutPrefix(header.Get(block, "Nats-Schedule"), []byte("@at "))
	if !isOnce {
		return false
	}
	at, err := time.Parse(time.RFC3339, string(text))
	return err == nil && overflows(at)
}

// disarmTTL renames each ttlHeader of a header block, in place.
func disarmTTL(block []byte) {
	for line := range bytes.Lines(block) {
		if bytes.HasPrefix(line, []byte(ttlHeader+":")) {
			copy(line, inertTTLHeader)
		}
	}
}
