package channel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestAReplacedServerReportsThePublishAsUndecided(t *testing.T) {
	t.Parallel()
	for cause, undecided := range map[error]bool{
		engine.ErrFollowing: true, engine.ErrUnknown: true, storage.ErrFenced: true, storage.ErrFull: false,
	} {
		text := PublishErrorText(fmt.Errorf("%w: %w", engine.ErrStopped, cause))
		if strings.HasPrefix(text, leadershipLost) != undecided {
			t.Errorf("%v is reported as %q", cause, text)
		}
	}
}
