package unstored

import (
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

type room int64

func (r *room) Reserve(bytes int64) bool {
	fits := room(bytes) <= *r
	if fits {
		*r -= room(bytes)
	}
	return fits
}

func (r *room) Release(bytes int64) { *r += room(bytes) }

func TestListKeepsItsOrderWithinItsBudget(t *testing.T) {
	t.Parallel()
	one := Publish{Parts: []Part{{Subject: []byte("a")}}}
	free := room(3 * one.Size())
	var list List
	for n := range uint64(4) {
		one.Sequence = n
		if added := list.Add(one, &free); added != (n < 3) {
			t.Errorf("publish %d is added: %v", n, added)
		}
	}
	first, _ := list.Take(1)
	rest := list.TakeAll()
	if got := fmt.Sprint(len(first), first[0].Sequence, len(rest), rest[0].Sequence); got != "1 0 2 1" {
		t.Errorf("the lengths and first sequences are %s", got)
	}
	if free != room(3*one.Size()) || list.Len() != 0 {
		t.Errorf("%d bytes are free, and %d publishes left", free, list.Len())
	}
}

func TestOnlyAPublishWithoutAnyResponseOrRejectionIsCopied(t *testing.T) {
	t.Parallel()
	for name, last := range map[string]engine.Message{
		"plain":    {},
		"request":  {Reply: []byte("inbox")},
		"tagged":   {Tag: "source"},
		"rejected": {Refusals: [engine.Stages]error{engine.OnArrival: errors.New("rejected")}},
	} {
		body := []byte("first")
		p, isPlain := Copy([]engine.Message{{Body: body, Continued: true}, last})
		clear(body)
		if isPlain != (name == "plain") || isPlain && (len(p.Parts) != 2 || string(p.Parts[0].Body) != "first") {
			t.Errorf("%s: %+v, %v", name, p, isPlain)
		}
	}
}
