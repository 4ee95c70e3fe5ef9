package split_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/delivery/split"
)

// finish gives a tally the responses of holders in an order, and returns its result.
func finish(t *testing.T, required int, order []int, responses ...string) string {
	t.Helper()
	tally := split.NewTally(required)
	var outcomes []*split.Outcome
	for i := range responses {
		outcomes = append(outcomes, tally.Expect(i))
	}
	for _, i := range order {
		block, body := []byte(nil), []byte(responses[i])
		if responses[i] == split.NoAck {
			block, body = body, nil
		}
		complete := tally.Take(outcomes[i], outcomes[i].Read(block, body, i == 2))
		if complete {
			t.Error("it is complete before all outcomes have been asked for")
		}
	}
	complete := tally.Take(nil, 0)
	if !complete {
		return "no response"
	}
	result, _ := tally.Result()
	return string(result.Block) + string(result.Body)
}

func TestSplitMessageGetsOneResponseInAnyOrder(t *testing.T) {
	t.Parallel()
	const failure = `{"error":{}}`
	for _, c := range []struct {
		required  int
		responses []string // the third is that of another server
		want      string
	}{
		{4, []string{"first", "second", "2 third"}, "first"},
		{3, []string{"first", failure, "1 third"}, failure},
		{3, []string{"first", "second", "1 " + failure}, failure},
		{3, []string{split.NoAck, "second", "1 third"}, "second"},
		{3, []string{"first", "second", "0 third"}, "the stream for one of its parts is not available"},
	} {
		for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 2, 0}} {
			if got := finish(t, c.required, order, c.responses...); !strings.Contains(got, c.want) {
				t.Errorf("%q in the order %v: got %q, want %q", c.responses, order, got, c.want)
			}
		}
	}
	if got := finish(t, 2, []int{0}, "first", "missing"); got != "no response" {
		t.Errorf("without an outcome: got %q", got)
	}
}
