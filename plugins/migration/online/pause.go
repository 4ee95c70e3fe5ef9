package online

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A user's own pause must not end on the closed side, so its deadline is postponed by postponedYears. One request thus
// both extends the pause and records the original. Leap years repeat after that time.
const (
	postponedYears = 4000
	earliestYear   = 2020 // of a deadline that was postponed
)

// originalDeadline returns the user's deadline within a postponed one, and the zero time for any other.
func originalDeadline(deadline time.Time) time.Time {
	original := deadline.UTC().AddDate(-postponedYears, 0, 0)
	if original.Year() < earliestYear || !original.Before(firstReleasePause()) {
		return time.Time{}
	}
	return original
}

// pausedUntil is the deadline by which a pause of this command is recognized. No user would choose it.
func pausedUntil() time.Time { return time.Date(2200, time.March, 17, 9, 41, 23, 0, time.UTC) }

// isMigrationPause reports whether a deadline of one of the stream's consumers was set by a migration.
func (s *streamInfo) isMigrationPause(deadline time.Time) bool {
	record := cmp.Or(s.closure, s.reopened)
	byFirstRelease := record != nil && record.PausedUntil.IsZero()
	postponed := !originalDeadline(deadline).IsZero()
	return postponed || deadline.Equal(pausedUntil()) || byFirstRelease && deadline.Equal(firstReleasePause())
}

// firstReleasePause is the deadline that the first release set, and that users choose too.
func firstReleasePause() time.Time { return time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC) }

// needsPause reports whether a consumer delivers to clients, or will when its pause ends. That of a mirror or source
// does not.
func (i *consumerInfo) needsPause() bool {
	return i.config.PauseUntil.Before(firstReleasePause()) && i.config.AckPolicy != api.AckFlowControl
}

// pause pauses a consumer until it is resumed.
func (c *client) pause(ctx context.Context, stream string, i *consumerInfo) error {
	if !i.needsPause() {
		return nil
	}
	deadline := pausedUntil()
	if i.Paused {
		deadline = i.config.PauseUntil.UTC().AddDate(postponedYears, 0, 0)
	}
	return c.setPause(context.WithoutCancel(ctx), stream, i.Name, &api.ConsumerPauseRequest{PauseUntil: deadline})
}

// resume undoes pause and liftThreshold.
func (c *client) resume(ctx context.Context, stream string, i *consumerInfo) error {
	err := c.restoreThreshold(ctx, stream, i)
	if !i.pausedByMigration {
		return err
	}
	var request any
	if deadline := originalDeadline(i.config.PauseUntil); !deadline.IsZero() {
		request = &api.ConsumerPauseRequest{PauseUntil: deadline}
	}
	return errors.Join(err, c.setPause(ctx, stream, i.Name, request))
}

func (c *client) setPause(ctx context.Context, stream, consumer string, request any) error {
	err := c.call(ctx, fmt.Sprintf("CONSUMER.PAUSE.%s.%s", stream, consumer), request, nil)
	if errors.Is(err, api.ErrConsumerNotFound) {
		return nil
	}
	return err
}
