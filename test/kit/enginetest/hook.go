package enginetest

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Opener is [Open] in the form of a streamhost.EngineOpener.
func Opener(ctx context.Context, o engine.Options) (*engine.Engine, func(context.Context) error, error) {
	e, err := Open(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	return e.Engine, e.Close, nil
}
