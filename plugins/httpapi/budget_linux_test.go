package httpapi_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const smallServer = "budgets { server_memory: 128MB }\n"

// peakMemory returns the most that the server has had in memory, in MiB.
func (s *site) peakMemory() (mebibytes int) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	s.check(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &mebibytes)
	s.check(err)
	return mebibytes >> 10
}

// stall is the end of a body that never arrives.
type stall struct{ ctx context.Context }

func (s stall) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

func TestUnfinishedBodiesStayWithinTheBudgetAndDelayNoOtherUser(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T, string) *site{"HTTP/1": start, "HTTP/2": startHTTP2} {
		t.Run(name, func(t *testing.T) {
			s := start(t, smallServer+app(limited))
			s.do("limited", publishLine, "").expect(403, "")
			before := s.peakMemory()
			ctx, cancel := context.WithCancel(t.Context())
			var senders sync.WaitGroup
			defer senders.Wait()
			defer cancel()
			payload := make([]byte, 1000<<10)
			var ended atomic.Int32
			for i := range 400 {
				r := s.newRequest("limited", publishLine, "").WithContext(ctx)
				r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(payload), stall{ctx}))
				r.GetBody = nil
				r.ContentLength = []int64{-1, int64(len(payload)) + 1}[i%2]
				senders.Go(func() {
					if response, err := s.http.Do(r); err == nil {
						ended.Add(1)
						response.Body.Close()
					}
				})
			}
			s.do("app", publishLine, string(payload)).expect(202, "")
			poll.Until(t, func() error { // by then the server has read all that it will
				if ended.Load() == 0 {
					return errors.New("no body has timed out")
				}
				return nil
			})
			s.do("app", publishLine, string(payload)).expect(202, "")
			grown := s.peakMemory() - before
			t.Logf("the server has grown by %d MiB", grown)
			if testsize.MeasuresMemory() && grown > 128 {
				t.Error("that is more than server_memory")
			}
		})
	}
}

func TestLargeBodiesWaitForRoomButNotForResponses(t *testing.T) {
	t.Parallel()
	s := startHTTP2(t, "budgets { server_memory: 32MB }\n"+app(""))
	nc := s.nats("app")
	received := natsgo.Subscribe(t, nc, "slow")
	natsgo.Flush(t, nc)
	const requests = 20 // the user has room for 4
	payload := strings.Repeat("x", 1000<<10)
	var callers sync.WaitGroup
	defer callers.Wait()
	for range requests {
		callers.Go(func() {
			if r := s.do("app", "POST /v1/request/slow", payload); r.StatusCode != 200 {
				t.Error(r.body)
			}
		})
	}
	var replies []string
	for range requests {
		replies = append(replies, natsgo.Expect(t, received, "slow", payload).Reply)
	}
	for _, reply := range replies {
		natsgo.Publish(t, nc, reply, "done")
	}
}
