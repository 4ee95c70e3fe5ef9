package frame_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

func publicationsOf(a *transform.Answer) (all []string) {
	for message, p := range a.Publications() {
		all = append(all, fmt.Sprintf("%d %q %q %q %d %t", message, p.Subject, p.Header, p.Payload, p.QoS, p.Retain))
	}
	return all
}

// A batch is answered in several frames, and each frame's publications are made in any order.
func TestPublicationsStayWithTheirMessagesAcrossFrames(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var whole, read, appended transform.Answer
		var reader frame.AnswerReader
		for range 3 {
			var part transform.Answer
			n, first := 1+random.IntN(4), whole.Answered()
			for i := range random.IntN(6) {
				p := transform.Publication{
					Subject: fmt.Append(nil, "s", i), Header: make([]byte, random.IntN(3)),
					Payload: make([]byte, random.IntN(3)), QoS: uint8(random.IntN(2)), Retain: random.IntN(2) == 0,
				}
				message := random.IntN(n)
				part.Publish(message, p)
				whole.Publish(first+message, p)
			}
			for range n {
				part.Drop()
				whole.Drop()
			}
			if err := reader.Read(frame.AppendAnswer(nil, &part, nil), &read); err != nil {
				t.Fatal(err)
			}
			appended.Append(&part)
		}
		want := publicationsOf(&whole)
		if !slices.Equal(publicationsOf(&read), want) || !slices.Equal(publicationsOf(&appended), want) {
			t.Fatalf("seed %d: read %q, appended %q, want %q",
				seed, publicationsOf(&read), publicationsOf(&appended), want)
		}
	}
}

func TestFailureDiscardsThePublicationsOfMessagesWithoutAResult(t *testing.T) {
	t.Parallel()
	var written, read transform.Answer
	written.Publish(0, transform.Publication{Subject: []byte("kept")})
	written.Keep()
	written.Publish(1, transform.Publication{Subject: []byte("lost")})
	err := new(frame.AnswerReader).Read(frame.AppendAnswer(nil, &written, errors.New("failed")), &read)
	if got := publicationsOf(&read); err == nil || !slices.Equal(got, []string{`0 "kept" "" "" 0 false`}) {
		t.Errorf("got %q, %v", got, err)
	}
	if err := new(transform.Description).Check(&written, 1); err == nil {
		t.Error("a publication for a message outside the batch passes the check")
	}
}
