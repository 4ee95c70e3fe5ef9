package consumer_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const commitTime = 100 * time.Millisecond

// onDistantStream runs a test on a consumer that has found its commits to be slow. The stream has the given messages.
func onDistantStream(t *testing.T, c config, bodies []string, test func(*stream)) {
	onStreamWith(t, setup{replicated: true}, func(s *stream) {
		s.create(c)
		s.add(append([]string{"first"}, bodies...)...)
		s.replica.commitTime.Store(int64(commitTime))
		in := s.pull("1")
		elapse(commitTime)
		s.ack(in.expect("first")...)
		elapse(time.Second)
		test(s)
	})
}

// pullInTurn sends pull requests with 10 ms after each.
func (s *stream) pullInTurn(bodies ...string) (inboxes []*inbox) {
	for _, body := range bodies {
		inboxes = append(inboxes, s.pull(body))
		elapse(10 * time.Millisecond)
	}
	return inboxes
}

func TestEachRequestWaitsOnlyForItsOwnCommit(t *testing.T) {
	onDistantStream(t, durable(), numbers(1, 9), func(s *stream) {
		for _, first := range []int{1, 5} {
			in := s.pullInTurn("1", "2", "1")
			elapse(commitTime - 31*time.Millisecond)
			all := numbers(first, first+3)
			for i, want := range [][]string{all[:1], all[1:3], all[3:]} {
				in[i].expect()
				elapse(10 * time.Millisecond)
				in[i].expect(want...)
			}
		}
		s.expectProgress(progress{floor: 1, delivered: 9, unacked: 8, left: 1})
	})
}

func TestRequestThatHasJoinedAPipelineGoesOnWaitingForMessages(t *testing.T) {
	onDistantStream(t, durable(), numbers(1, 1), func(s *stream) {
		in := s.pullInTurn("1", "1")
		elapse(commitTime)
		in[0].expect("1")
		s.add("2")
		elapse(commitTime)
		in[1].expect("2")
	})
}

func TestOtherWorkForAConsumerWaitsUntilItsPipelineIsEmpty(t *testing.T) {
	t.Parallel()
	for body, status := range map[string]string{
		"{": wire.StatusBadRequest + "unexpected EOF", `{"batch":3}`: "409 Exceeded MaxRequestBatch of 2",
	} {
		t.Run(body, func(t *testing.T) {
			limited := with(durable(), func(c *config) { c.MaxRequestBatch = 2 })
			onDistantStream(t, limited, numbers(1, 9), func(s *stream) {
				in := s.pullInTurn("1", body, "1")
				elapse(commitTime)
				in[0].expect("1")
				in[2].expect()
				elapse(commitTime)
				in[1].expect(status)
				in[2].expect("2")
				s.expectProgress(progress{floor: 1, delivered: 3, unacked: 2, left: 7})
			})
		})
	}
}

func TestPipelineFetchesNoMoreWhileItHoldsManyBytes(t *testing.T) {
	large := strings.Repeat("x", 150<<10)
	onDistantStream(t, durable(), []string{large, large, "3", "4"}, func(s *stream) {
		in := s.pullInTurn("1", "1", "1")
		elapse(2*commitTime - 31*time.Millisecond)
		in[2].expect()
		elapse(time.Millisecond)
		in[2].expect("3")
	})
}

func TestMessagesOfAClientThatHasLeftAPipelineGoToTheOthersInTurn(t *testing.T) {
	onDistantStream(t, durable(), numbers(1, 9), func(s *stream) {
		in := s.pullInTurn("2", "2", "2")
		in[0].leave()
		elapse(time.Second)
		in[1].expect("1", "3")
		in[2].expect("2", "4")
		s.expectProgress(progress{floor: 1, delivered: 5, unacked: 4, left: 5})
	})
}

func TestPageIsNotSentUnlessItsCommitSucceeds(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*stream){
		"deposed":  func(s *stream) { s.replica.deposed.Store(true) },
		"resigned": func(s *stream) { s.equal("requests", len(s.Resign()["C"]), 2) },
	} {
		t.Run(name, func(t *testing.T) {
			onDistantStream(t, durable(), numbers(1, 9), func(s *stream) {
				in := s.pullInTurn("1", "1")
				fail(s)
				elapse(time.Second)
				in[0].expect()
				in[1].expect()
			})
		})
	}
}

func TestPipelineDeliversEachMessageOnceAndInOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(6, 500)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			const count = 60
			c := with(durable(), func(c *config) { c.AckPolicy = []api.AckPolicy{api.AckExplicit, api.AckAll}[seed%2] })
			onDistantStream(t, c, numbers(1, count), func(s *stream) {
				random, in := rand.New(rand.NewPCG(seed, 0)), s.newInbox()
				for requested := 0; requested < count; {
					batch := 1 + random.IntN(4)
					if random.IntN(5) == 0 {
						s.pull(fmt.Sprint(batch)).leave()
					} else {
						s.publish(in.pullRequest(fmt.Sprint(batch)))
						requested += batch
					}
					elapse(time.Duration(random.IntN(60)) * time.Millisecond)
				}
				elapse(5 * time.Second)
				s.equal("last consumer sequence", in.expect(numbers(1, count)...)[count-1].metadata().ConsumerSeq,
					count+1)
			})
		})
	}
}

func TestPipelineEndsBeforeItsMessagesCanBeRedelivered(t *testing.T) {
	short := with(durable(), func(c *config) { c.AckWait = commitTime + 20*time.Millisecond })
	onDistantStream(t, short, numbers(1, 9), func(s *stream) {
		s.pull("1")
		elapse(short.AckWait / 2)
		late := s.pull("1")
		elapse(commitTime)
		late.expect()
		elapse(commitTime)
		late.expect("2")
	})
}

func TestPipelineFetchesNothingBehindARedelivery(t *testing.T) {
	onDistantStream(t, durable(), numbers(1, 9), func(s *stream) {
		in := s.pull("1")
		elapse(commitTime)
		s.answer("-NAK", in.expect("1")...)
		elapse(time.Second)
		both := s.pullInTurn("1", "1")
		elapse(commitTime)
		both[0].expect("1#2")
		both[1].expect()
		elapse(commitTime)
		both[1].expect("2")
	})
}

func TestConsumerWithASelectorUsesNoPipeline(t *testing.T) {
	onDistantStream(t, durable(metakey.Transform, "by-body"), []string{"secret", "2"}, func(s *stream) {
		in := s.pullInTurn("1", "1")
		elapse(commitTime)
		in[0].expect("masked")
		in[1].expect()
		elapse(commitTime)
		in[1].expect("2")
	})
}
