package transforms

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
)

// restartable is a transformer whose runtime applies the timeout itself, and recovers from a call that hangs.
type restartable interface {
	TransformWithin(ctx context.Context, timeout time.Duration, batch *transform.Batch, answer *transform.Answer) error
}

// stoppable is a transformer whose plugin can be down.
type stoppable interface{ Outage() error }

// Outage returns an error if the plugin is down, so that messages of an account on one of the patterns are lost or
// rejected. The empty account stands for any account and subject.
func (s *stage) Outage(account string, patterns []string) error {
	plugin, ok := s.transformer.(stoppable)
	if !ok || s.config.OnError == config.PassOnError {
		return nil
	}
	if account != "" && !(coversAccount(s.config, s.accounts, account) && slices.ContainsFunc(patterns, s.overlaps)) {
		return nil
	}
	if err := plugin.Outage(); err != nil {
		return fmt.Errorf("transform %s: %w", s.config.Name, err)
	}
	return nil
}

// overlaps reports whether the transform sees some of the subjects that match a pattern.
func (s *stage) overlaps(pattern string) bool {
	return slices.ContainsFunc(s.config.Subjects, func(selected string) bool {
		both, ok := subject.Intersection(selected, pattern)
		excepted := func(except string) bool { return subject.SubsetOf(both, except) }
		return ok && !slices.ContainsFunc(s.config.Except, excepted)
	})
}
