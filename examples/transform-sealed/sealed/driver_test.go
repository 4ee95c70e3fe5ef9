//go:build integration

package sealed

import (
	"bytes"
	"testing"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

const settings = `{"key": "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="}`

func TestConformance(t *testing.T) {
	bare, err := chacha20poly1305.NewX([]byte("01234567890123456789012345678901"))
	if err != nil {
		t.Fatal(err)
	}
	nonce := make([]byte, bare.NonceSize())
	sealed := transform.Message{Payload: bare.Seal(nonce, nonce, []byte("flu"), nil)}
	transformtest.Run(t, transformtest.Suite{
		Driver: Driver{nonces: func(b []byte) { clear(b) }}, Settings: settings,
		Invalid: map[string]string{"no key": `{}`, "a short one": `{"key": "MDEyMw=="}`, "a password": `{"key": "open sesame"}`},
		Cases: []transformtest.Case{
			{Name: "any", Message: transform.Message{Payload: []byte("flu")}, Want: []transformtest.Want{{Verdict: transform.Replaced, Messages: []transform.Message{sealed}}}},
		},
	})
}

func TestSealedAndOpened(t *testing.T) {
	opened, _ := transformtest.Open(t, Driver{}, settings)
	through := func(hook transform.Hooks, payload []byte) transform.Result {
		answer := new(transform.Answer)
		if err := opened.Transform(t.Context(), &transform.Batch{Hook: hook, Messages: []transform.Message{{Payload: payload}}}, answer); err != nil {
			t.Fatal(err)
		}
		return answer.Result(0, 0)
	}
	for _, payload := range []string{"", "flu"} {
		sealed := bytes.Clone(through(transform.OnPublish, []byte(payload)).Message(0, transform.Message{}).Payload)
		if bytes.Contains(sealed, []byte("flu")) || bytes.Equal(sealed, through(transform.OnPublish, []byte(payload)).Message(0, transform.Message{}).Payload) {
			t.Errorf("%q is sealed as %q", payload, sealed)
		}
		if got := through(transform.OnDeliver, sealed).Message(0, transform.Message{}).Payload; string(got) != payload {
			t.Errorf("%q comes back as %q", payload, got)
		}
		sealed[len(sealed)-1]++
		if r := through(transform.OnDeliver, sealed); r.Verdict != transform.Rejected {
			t.Errorf("what was tampered with gives %+v", r)
		}
	}
}
