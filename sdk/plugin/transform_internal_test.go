package plugin

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/transform"
	"google.golang.org/grpc"
)

// slowTransformer takes a fixed time for each batch.
type slowTransformer struct {
	transform.Transformer
	perBatch time.Duration
	calls    int
}

func (s *slowTransformer) Transform(ctx context.Context, _ *transform.Batch, answer *transform.Answer) error {
	time.Sleep(s.perBatch)
	s.calls++
	answer.Keep()
	return ctx.Err()
}

type openStream struct {
	grpc.BidiStreamingServer[pluginpb.Frame, pluginpb.Frame]
}

func (openStream) Context() context.Context { return context.Background() }

func TestSlowTransformerBeginsNoBatchLateInARequest(t *testing.T) {
	t.Parallel()
	const timeout = 16 * time.Second
	var request []byte
	for range 5 {
		request = frame.AppendBatch(request, &transform.Batch{Messages: make([]transform.Message, 1)})
	}
	for perBatch, want := range map[time.Duration]int{time.Millisecond: 5, 400 * time.Millisecond: 3, 15 * time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			slow := &slowTransformer{perBatch: perBatch}
			w := new(batchBuffers)
			(&lane{transformer: slow, stream: openStream{}}).respond(w, request, timeout)
			var answers transform.Answer
			for rest := w.frame; len(rest) > 0; {
				var first []byte
				first, rest = frame.Cut(rest)
				if err := new(frame.AnswerReader).Read(first, &answers); err != nil {
					t.Error(err)
				}
			}
			if slow.calls != want || answers.Answered() != want {
				t.Errorf("%v for each batch: %d calls and %d answers, want %d", perBatch, slow.calls, answers.Answered(), want)
			}
		})
	}
}
