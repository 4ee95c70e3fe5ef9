package streaming

import (
	"context"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/sdk/transform"
)

// streamingTransforms implements [channel.Transforms] with the server's pipeline.
type streamingTransforms struct{ delegate runner.Delegate }

func (t streamingTransforms) Applies(hook transform.Hooks, name []byte) bool {
	return t.delegate.Applies(hook, name)
}

func (t streamingTransforms) Run(
	ctx context.Context, hook transform.Hooks, batch []transform.Message, connections []uint64,
	result func(int, channel.Transformed),
) error {
	copies := t.delegate.NewLease()
	defer copies.Release()
	take := func(n int, r pipeline.Result) bool {
		transformed := channel.Transformed{Messages: r.Outputs, Failed: r.Failed}
		if r.Stage != "" {
			transformed.Refusal = r.At(r.Stage)
		}
		result(n, transformed)
		return hook != transform.OnDeliver || !r.Full // a page of deliveries may end early
	}
	b := runner.Batch{Messages: batch, Connections: connections, Copies: copies, Result: take}
	return t.delegate.Run(ctx, hook, b)
}
