package channel

import (
	"errors"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/plugins/engine"
)

// Errors whose texts clients know.
var (
	ErrDuplicateDurable     = errors.New("stan: duplicate durable registration")
	ErrTooManySubscriptions = errors.New("too many subscriptions per channel")
)

// ErrorText returns the text of an error for a client, or "" for nil.
func ErrorText(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, engine.ErrUnknown) && !errors.Is(err, storefault.ErrInDoubt):
		return "leadership lost while committing log"
	case errors.Is(err, engine.ErrFollowing):
		return "node is not the leader"
	}
	return err.Error()
}
