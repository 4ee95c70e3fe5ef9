package delivery

import (
	"context"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/sdk/transform"
)

// sourceBatch is what applies to all messages of a source's current batch: the configuration, the context for
// transforms, and the memory for new messages.
type sourceBatch struct {
	from *profile

	// policy changes with everything besides interest that cached matches depend on. It is never noPolicy.
	policy   uint64
	inBatch  bool               // between Begin and End, during which pipeline is referenced
	pipeline *pipeline.Pipeline // of the current or the last batch; may be nil

	// generation is nil outside a batch, because it refers to all later ones.
	generation       *Generation
	generationNumber uint32 // of the current or the last batch

	arena buffer.Arena // backs the messages created during the batch

	// tenantContext is set while the source is a connection that may run its own account's transforms.
	tenantContext context.Context
	sharedWait    *sharedWait // set if the profile is shared
}

// invalidate makes all cached matches stale.
func (sb *sourceBatch) invalidate() { sb.policy++ }

// useGeneration makes g the generation of the batch, and reports whether that has another pipeline than the last one.
func (sb *sourceBatch) useGeneration(g *Generation) (newPipeline bool) {
	sb.generation = g
	if g.number != sb.generationNumber {
		sb.generationNumber = g.number
		sb.invalidate()
	}
	if g.pipeline == sb.pipeline {
		return false
	}
	sb.pipeline = g.pipeline
	sb.invalidate()
	sb.findTenant()
	return true
}

// end releases the generation of the batch. It also serves for a source that is in none.
func (sb *sourceBatch) end() {
	if sb.stagesActive() {
		sb.pipeline.Release()
	}
	sb.inBatch = false
	sb.generation = nil
	if sb.from.shared {
		sb.sharedWait.endBatch()
	}
}

// hasReplacedPipeline reports whether the pipeline of the current or the last batch is no longer the server's.
func (sb *sourceBatch) hasReplacedPipeline() bool {
	return sb.pipeline != nil && sb.pipeline != sb.from.dispatcher.transforms.Current()
}

// forgetPipeline lets go of the pipeline of the last batch.
func (sb *sourceBatch) forgetPipeline() {
	sb.pipeline = nil
	sb.tenantContext = nil
}

// stagesActive reports whether transforms can run.
func (sb *sourceBatch) stagesActive() bool { return sb.inBatch && sb.pipeline != nil }

// egressActive reports whether the pipeline has any egress transforms.
func (sb *sourceBatch) egressActive() bool { return sb.stagesActive() && sb.pipeline.HasEgressStages() }

func (sb *sourceBatch) findTenant() {
	sb.tenantContext = nil
	if sb.pipeline != nil && sb.from.isConnection() && sb.from.account != nil &&
		sb.pipeline.TenantHooks(sb.from.account.name)&(transform.OnPublish|transform.OnDeliver) != 0 {
		sb.tenantContext = connContext{sb.from.dispatcher.ctx, sb.from.sender.Done()}
	}
}

// detachIfSlow leaves a goroutine that serves other connections too, if a transform may block.
func (sb *sourceBatch) detachIfSlow() {
	if sb.stagesActive() && (sb.pipeline.Blocks() || sb.tenantContext != nil) {
		sb.from.link.Detach()
	}
}

// transformContext returns the context for a transform that runs on the source's goroutine. A tenant stops waiting for
// its budget when the connection closes. The call may first wait for the work of other connections.
func (sb *sourceBatch) transformContext() context.Context {
	sb.beginCompute(1)
	if sb.tenantContext != nil {
		return sb.tenantContext
	}
	if sb.from.shared {
		return sb.sharedWait.transformContext(sb.from.dispatcher.ctx)
	}
	return sb.from.dispatcher.ctx
}

func (sb *sourceBatch) callPublishStage(stage *pipeline.Stage, name []byte) *transform.Answer {
	at := sb.from.publishHookPoint()
	return stage.CallSubject(sb.transformContext(), &at, name)
}
