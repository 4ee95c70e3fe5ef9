package node

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/internal/streaming/channel"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// streamingTransforms implements [channel.Transforms] with the server's pipeline.
type streamingTransforms struct {
	dispatcher *delivery.Dispatcher
	account    string
}

// at returns the hook point. A request does not say how its client is connected.
func (t streamingTransforms) at(hook transform.Hooks) pipeline.HookPoint {
	at := pipeline.HookPoint{Hook: hook, Account: t.account}
	if hook != transform.OnIngest {
		at.Connection = auth.Standard
	}
	return at
}

func (t streamingTransforms) Applies(hook transform.Hooks, name []byte) bool {
	return t.dispatcher.HookApplies(t.at(hook), name)
}

func (t streamingTransforms) Run(
	ctx context.Context, hook transform.Hooks, batch []transform.Message, connections []uint64,
	result func(int, channel.Transformed),
) error {
	return t.dispatcher.RunHook(ctx, t.at(hook), batch, connections, func(n int, r delivery.HookResult) {
		transformed := channel.Transformed{Messages: r.Outputs, Failed: r.Failed}
		if r.Stage != "" {
			transformed.Refusal = fmt.Errorf("rejected by %s: %s", r.Stage, r.Reason)
		}
		result(n, transformed)
	})
}
