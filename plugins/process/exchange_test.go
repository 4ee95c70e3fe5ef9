package process

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// counter is a stateful transform that replaces each payload by its count of messages, or does what the payload says.
type counter struct{ count atomic.Int64 }

func (*counter) Describe() transform.Description {
	return transform.Description{
		Name: "counter", Hooks: transform.OnPublish, Reads: transform.Payload, Writes: transform.Payload,
		State: transform.Stateful, Options: option.NewTable(),
	}
}

func (c *counter) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return c, nil
}

func (*counter) Close(context.Context) error { return nil }

func (c *counter) Transform(ctx context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		payload := strconv.AppendInt(nil, c.count.Add(1), 10)
		deadline, _ := ctx.Deadline()
		switch string(m.Payload) {
		case "fails":
			return errors.New("on purpose")
		case "stops":
			return nil
		case "dies":
			os.Exit(9)
		case "large":
			payload = append(payload, strings.Repeat(" ", 4<<20)...)
		case "minutes":
			payload = strconv.AppendInt(nil, int64(time.Until(deadline)/time.Minute), 10)
		}
		a.Replace(transform.Change{}.WithPayload(payload))
	}
	return nil
}

func openCounter(t *testing.T) *transformer {
	t.Helper()
	loaded, _, err := load(t, "counts", "")
	if err != nil {
		t.Fatal(err)
	}
	opened := openTransform(t, loaded).(*transformer)
	t.Cleanup(func() { _ = opened.Close(context.Background()) }) // it may have died
	return opened
}

// exchangeFrom returns a batch for each list of payloads.
func exchangeFrom(batches ...string) *exchange {
	e := new(exchange)
	for _, payloads := range batches {
		b := &transform.Batch{Hook: transform.OnPublish}
		for payload := range strings.FieldsSeq(payloads) {
			b.Messages = append(b.Messages, transform.Message{Payload: []byte(payload)})
		}
		e.batches = append(e.batches, b)
		e.answers = append(e.answers, new(transform.Answer))
	}
	return e
}

// payloads returns the results of each batch.
func (e *exchange) payloads() (all []string) {
	for _, a := range e.answers {
		var payloads []string
		for i := range a.Answered() {
			payloads = append(payloads, strings.TrimSpace(string(a.Result(i, 0).Message(0, transform.Message{}).Payload)))
		}
		all = append(all, strings.Join(payloads, " "))
	}
	return all
}

func TestBatchesOfOneRequestAreTransformedInOrderUpToAFailure(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		second  string
		want    []string
		handled int
		fails   bool
		next    string // the result of the next message
	}{
		"all":          {"c d", []string{"1 2", "3 4", "5"}, 3, false, "6"},
		"error":        {"c fails", []string{"1 2", "3", ""}, 2, true, "5"},
		"incomplete":   {"c stops", []string{"1 2", "3", ""}, 2, false, "5"},
		"large output": {"large d", []string{"1 2", "3 4", ""}, 2, false, "5"},
		"crash":        {"c dies", []string{"", "", ""}, 1, true, "1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			opened := openCounter(t)
			e := exchangeFrom("a b", test.second, "e")
			handled, err := opened.TransformBatches(t.Context(), time.Hour, e.batches, e.answers)
			if got := e.payloads(); handled != test.handled || (err != nil) != test.fails || !slices.Equal(got, test.want) {
				t.Errorf("%d batches with %q, error %v", handled, got, err)
			}
			next := exchangeFrom("f")
			err = opened.TransformWithin(t.Context(), time.Hour, next.batches[0], next.answers[0])
			if got := next.payloads()[0]; got != test.next || err != nil {
				t.Errorf("the next message gets %q, error %v", got, err)
			}
		})
	}
}

func TestLastBatchOfARequestHasTheWholeTimeout(t *testing.T) {
	t.Parallel()
	e := exchangeFrom("a", "minutes")
	_, err := openCounter(t).TransformBatches(t.Context(), time.Hour, e.batches, e.answers)
	if left, _ := strconv.Atoi(e.payloads()[1]); err != nil || left < 60 {
		t.Errorf("%d minutes are left, error %v", left, err)
	}
}

func TestLateResponseFailsOnlyItsLastBatch(t *testing.T) {
	t.Parallel()
	var answer transform.Answer
	answer.Replace(transform.Change{}.WithPayload([]byte("x")))
	response := frame.AppendAnswer(frame.AppendAnswer(nil, &answer, nil), &answer, nil)
	e := exchangeFrom("a", "b", "c")
	err := e.read(response, true)
	if got := e.payloads(); !errors.Is(err, errLate) || e.last != 1 || !slices.Equal(got, []string{"x", "", ""}) {
		t.Errorf("results %q, and batch %d has the error %v", got, e.last, err)
	}
}

func TestPluginGetsSeveralBatchesOnlyIfItSaysSo(t *testing.T) {
	t.Parallel()
	for opening, want := range map[string]bool{
		"": false, `{"renames": ["a"]}`: false, `{"batches": 8}`: false, `{"batches": true}`: true,
	} {
		if got := acceptsBatches([]byte(opening)); got != want {
			t.Errorf("%q: %v", opening, got)
		}
	}
}
