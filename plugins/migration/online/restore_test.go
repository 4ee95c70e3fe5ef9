package online

import (
	"math/rand/v2"
	"testing"
	"time"
)

// simulateRestore returns the last limit, and the longest time of a batch, for a server that answers each batch when it
// has stored the previous one. sizeOf returns the size of the messages in a batch.
func simulateRestore(
	perItem, perKiB time.Duration, sizeOf func(batch int) int,
) (limit batchSize, longest time.Duration) {
	limit = firstBatch
	var previous batchSize
	for i := range 200 {
		size := sizeOf(i)
		items := min(limit.items, max(limit.bytes/size, 1))
		sent := batchSize{items, items * size}
		took := time.Duration(previous.items)*perItem + time.Duration(sent.bytes>>10)*perKiB
		longest = max(longest, took)
		limit = limit.adapted(sent, took)
		previous = sent
	}
	return limit, longest
}

func TestNoBatchStallsASlowServer(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(11, 12))
	for range 2000 {
		perItem := time.Duration(random.Int64N(int64(100*time.Millisecond))) >> random.IntN(12)
		perKiB := time.Duration(random.Int64N(int64(20*time.Millisecond))) >> random.IntN(12)
		sizes := []int{itemOverhead << random.IntN(10), itemOverhead << random.IntN(10)}
		_, longest := simulateRestore(perItem, perKiB, func(batch int) int { return sizes[batch/100] })
		if longest > stallTime/2 {
			t.Fatalf("%v an item, %v a KiB, messages of %v bytes: a batch takes %v", perItem, perKiB, sizes, longest)
		}
	}
}

func TestAFastServerGetsWholeFrames(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100, 1 << 10, 64 << 10} {
		limit, _ := simulateRestore(10*time.Microsecond, 10*time.Microsecond, func(int) int { return size })
		if limit.bytes != largestBatch.bytes || limit.items < largestBatch.bytes/size {
			t.Errorf("with messages of %d bytes, batches end at %+v", size, limit)
		}
	}
}
