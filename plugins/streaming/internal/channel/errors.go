package channel

import (
	"errors"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Errors whose texts clients know.
var (
	ErrDuplicateDurable     = errors.New("stan: duplicate durable registration")
	ErrTooManySubscriptions = errors.New("too many subscriptions per channel")
)

// leadershipLost tells a client that its request may or may not take effect.
const leadershipLost = "leadership lost while committing log"

// PublishErrorText is ErrorText for a publish. A server that has been replaced does not know the outcome, because the
// message may have reached its successor too.
func PublishErrorText(err error) string {
	switch {
	case errors.Is(err, engine.ErrFollowing):
		return leadershipLost
	case errors.Is(err, storage.ErrFenced):
		return leadershipLost + ": " + storage.ErrFenced.Error()
	}
	return ErrorText(err)
}

// ErrorText returns the text of an error for a client, or "" for nil.
func ErrorText(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, engine.ErrUnknown) && !errors.Is(err, storefault.ErrInDoubt):
		return leadershipLost
	case errors.Is(err, engine.ErrFollowing):
		return "node is not the leader"
	}
	return err.Error()
}
