package online

import (
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file examines sealed streams. No message leaves one on Trellis, but nats-server goes on applying its limits, its
// retention and the TTLs of its messages.

func (s *backStream) examineSealed(ctx context.Context) error {
	c, state := s.config, &s.original.stream.State
	if !c.Sealed {
		return nil
	}
	if c.AllowCounter || c.AllowSchedules {
		s.refuses("it is sealed and has allow_msg_counter or allow_msg_schedules, which nats-server refuses: %s",
			s.copyInstead())
	}
	const aboveLimit = "it is sealed above a limit, so nats-server would remove messages: raise its %s"
	if exceeds(int64(state.Messages), c.MaxMsgs) {
		s.refuses(aboveLimit, "max_msgs")
	}
	if exceeds(int64(state.Bytes), c.MaxBytes) {
		s.refuses(aboveLimit, "max_bytes")
	}
	if c.MaxPerSubject <= 0 && !c.AllowMsgTTL && c.Retention == api.LimitsRetention {
		return nil
	}
	found, err := s.scanSealed(ctx)
	if err != nil {
		return err
	}
	if found.exceedsMaxPerSubject {
		s.refuses(aboveLimit, "max_msgs_per_subject")
	}
	if found.finished > 0 {
		s.refuses("it is sealed with %d messages that no consumer needs, which nats-server would remove: %s",
			found.finished, s.copyInstead())
	}
	if found.withTTL > 0 {
		s.differs(s.name, "it is sealed with %d messages that have a %s, and nats-server removes them when that has "+
			"passed", found.withTTL, ttlHeader)
	}
	return nil
}

func (s *backStream) copyInstead() string {
	return "copy its messages into a new stream, and leave it out with --exclude " + shellword.Quote(s.name)
}

// sealedMessages describes the messages that only the seal keeps.
type sealedMessages struct {
	exceedsMaxPerSubject bool
	finished, withTTL    uint64
}

func (s *backStream) scanSealed(ctx context.Context) (found sealedMessages, _ error) {
	perSubject := make(map[string]int64)
	err := s.scanWithConsumers(ctx, func(m *archive.Item, consumers []*archivedProgress) {
		if s.config.MaxPerSubject > 0 {
			perSubject[m.Name]++
			found.exceedsMaxPerSubject = found.exceedsMaxPerSubject || perSubject[m.Name] > s.config.MaxPerSubject
		}
		ttl := string(header.Get(m.Header, ttlHeader))
		if s.config.AllowMsgTTL && ttl != "" && !strings.EqualFold(ttl, "never") {
			found.withTTL++
		}
		if s.retentionRemoves(m, consumers) {
			found.finished++
		}
	})
	return found, err
}

// retentionRemoves reports whether nats-server takes a message for acknowledged by all who need it.
func (s *backStream) retentionRemoves(m *archive.Item, consumers []*archivedProgress) bool {
	switch s.config.Retention {
	case api.WorkQueueRetention:
		return slices.ContainsFunc(consumers, func(p *archivedProgress) bool { return p.hasFinished(m) })
	case api.InterestRetention:
		needs := func(p *archivedProgress) bool { return p.consumer.selects(m.Name) && !p.hasFinished(m) }
		return len(consumers) > 0 && !slices.ContainsFunc(consumers, needs)
	}
	return false
}
