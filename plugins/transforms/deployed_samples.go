package transforms

import (
	"slices"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// sampleOverhead is the memory of a sampled message beside its parts, in bytes.
	sampleOverhead = 256
	// smallShare is the size in bytes up to which a holder of samples may use the last quarter of their pool.
	smallShare = 64 << 10
)

// samplePools returns the parts of the server's memory for samples, or nil for no limit. No account pays for them, so
// they take nothing from its budget.
func (t *Transforms) samplePools() (forHistory, forProbation *budget.Pool) {
	b := t.broker()
	if b == nil {
		return nil, nil
	}
	server := contract.Of(b).Budgets().Server()
	if server == nil {
		return nil, nil
	}
	return &server.History, &server.Probation
}

// probationSample is one message with the result of the fresh version.
type probationSample struct {
	batch    transform.Batch
	consumer bool
	outputs  []transform.Message
	size     int
}

// sampleList holds the latest samples.
type sampleList struct {
	samples []probationSample
	bytes   int
	share   *budget.Share // pays for them
}

func (l *sampleList) full() bool {
	return len(l.samples) >= probationSamples || l.bytes >= probationBytes
}

// makeRoom removes the oldest samples until the list is below both limits.
func (l *sampleList) makeRoom(samples, bytes int) {
	for len(l.samples) >= samples || l.bytes >= bytes {
		l.share.Add(-int64(l.samples[0].size))
		l.bytes -= l.samples[0].size
		l.samples = slices.Delete(l.samples, 0, 1)
	}
}

// add copies message i of a batch and its outputs. It reports whether the pool has room for that.
func (l *sampleList) add(seen sighting, i int, outputs []transform.Message) bool {
	l.makeRoom(probationSamples, probationBytes)
	input := *seen.batch
	input.Messages = input.Messages[i : i+1]
	output := transform.Batch{Messages: outputs}
	size := batchSize(&input) + batchSize(&output) + (1+len(outputs))*sampleOverhead
	l.share.Add(int64(size))
	if l.overBudget() {
		l.share.Add(-int64(size))
		return false
	}
	sample := probationSample{cloneBatch(&input), seen.consumer, cloneBatch(&output).Messages, size}
	l.samples = append(l.samples, sample)
	l.bytes += size
	return true
}

func (l *sampleList) overBudget() bool {
	pool := l.share.Pool
	if pool == nil {
		return false
	}
	limit := pool.Limit()
	if l.share.Bytes() > smallShare {
		limit -= limit / 4
	}
	return limit > 0 && pool.Used() > limit
}

// release removes all samples.
func (l *sampleList) release() {
	if l.bytes > 0 {
		l.share.Add(-int64(l.bytes))
	}
	*l = sampleList{share: l.share}
}
