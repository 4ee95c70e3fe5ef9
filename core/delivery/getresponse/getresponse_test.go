package getresponse

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/internal/base/header"
)

func TestParseFindsTheStoredMessageAndWithRestoresTheResponse(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(18, 0))
	names := []string{"A", "Nats-Stream", "Nats-Subject", "Nats-Sequence"}
	for i := range 500 {
		var stored []byte
		for range random.IntN(4) {
			w := header.Extend(nil, stored)
			w.Add(names[random.IntN(len(names))], fmt.Sprint(random.Int()))
			stored = w.End()
		}
		subject, w := fmt.Sprint("a.", i), header.Extend(nil, stored)
		w.Add("Nats-Stream", "S")
		w.Add("Nats-Subject", subject)
		w.AddUint("Nats-Sequence", random.Uint64())
		block := w.End()
		r := Parse(AppendMark(nil, Direct, i%2 == 0), block, []byte("x"))
		if r == nil || string(r.Stored.Subject) != subject || !bytes.Equal(r.Stored.Header, stored) {
			t.Fatalf("%q gives %+v", block, r)
		}
		if again, body := r.With(&r.Stored); !bytes.Equal(again, block) || string(body) != "x" {
			t.Fatalf("%q becomes %q", block, again)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(byte(Direct), []byte("NATS/1.0\r\nNats-Stream: S\r\nNats-Subject: a\r\n\r\n"), []byte("x"))
	f.Add(byte(API), []byte{}, []byte(`{"type":"t","message":{"subject":"a","seq":1,"data":"eA=="}}`))
	f.Fuzz(func(t *testing.T, form byte, block, body []byte) {
		mark := AppendMark(nil, Form(form), false)
		r := Parse(mark, block, body)
		if r == nil {
			return
		}
		block, body = r.With(&r.Stored)
		if again := Parse(mark, block, body); again == nil || !bytes.Equal(again.Stored.Payload, r.Stored.Payload) {
			t.Errorf("%+v is read back as %+v", r, again)
		}
	})
}
