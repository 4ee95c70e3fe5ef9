package wasm

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const phrase = "open sesame"

// kitGuests are modules that were built with the kits for C, Rust and AssemblyScript.
var kitGuests = []struct {
	path     string
	contract frame.Contract
	settings string
}{
	{"examples/guests/tenant/c/tenant.wasm", frame.Transform, `{"tenant": "acme"}`},
	{"examples/guests/tenant/rust/tenant.wasm", frame.Transform, `{"tenant": "acme"}`},
	{"examples/guests/tenant/assemblyscript/tenant.wasm", frame.Transform, `{"tenant": "acme"}`},
	{"examples/guests/redact/redact.wasm", frame.Transform, `{"members": ["a"], "mask": "x"}`},
	{"examples/guests/route/route.wasm", frame.Transform, `{"routes": [{"member": "a", "is": "b", "to": "c"}]}`},
	{"examples/guests/schema/schema.wasm", frame.Transform, `{"members": {"a": "string"}}`},
	{"examples/guests/shelf/shelf.wasm", frame.Storage, `{}`},
	{"test/compat/corpus/version1/auth-c.wasm", frame.Auth, `{"phrase": "` + phrase + `"}`},
	{"test/compat/corpus/version1/auth-rust.wasm", frame.Auth, `{"phrase": "` + phrase + `"}`},
}

// kitGuest is one of them, open.
type kitGuest struct {
	*opened
	path string
}

func openKitGuests(t testing.TB) (all []kitGuest) {
	for _, g := range kitGuests {
		p, _, err := readPlugin(t.Context(), &artefact.Artefact{Name: "test", Location: "../" + g.path})
		if err != nil {
			t.Fatal(err)
		}
		none, err := conformance.Settings(t, optionsTable, `{}`)
		if err != nil {
			t.Fatal(err)
		}
		o, err := p.open(t.Context(), g.contract, none, new(conformance.Host))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { o.close() })
		o.settings = []byte(g.settings)
		all = append(all, kitGuest{o, g.path})
	}
	return all
}

// framed is a question that has text wherever a client decides what there is.
func (g kitGuest) framed(text []byte) []byte {
	switch g.hostState.contract {
	case frame.Transform:
		m := transform.Message{Subject: text, Reply: text, Header: text, Payload: text}
		return frame.AppendBatch(nil, &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{m}})
	case frame.Auth:
		return frame.AppendQuestion(nil, &frame.Question{Call: frame.Authenticate, Attempt: &auth.Attempt{User: string(text), Password: string(text)}})
	}
	ops := []storage.Op{{Kind: storage.Create}, {Kind: storage.Append, Records: []storage.Record{{Seq: 1, Subject: text, Header: text, Payload: text}}}}
	return frame.AppendQuestion(nil, &frame.Question{Call: frame.Apply, Batches: []storage.Batch{{Epoch: 1, Number: 1, Ops: ops}}})
}

// put gives bytes to a fresh instance as its question. Whatever they are, nobody is let in without the phrase.
func (g kitGuest) put(t *testing.T, question []byte, messages bool) ([]byte, error) {
	i, _, err := g.start()
	if err != nil {
		t.Fatalf("%s: %v", g.path, err)
	}
	defer i.close()
	room, err := i.makeRoom(len(question))
	if err != nil {
		t.Fatalf("%s: %v", g.path, err)
	}
	copy(room[:len(question)], question)
	function := i.answer
	if messages {
		function = i.convert
	}
	answer, err := i.ask(&function, len(question), g.plugin.limits.fuel)
	var r frame.Reply
	if frame.ReadReply(answer, frame.Authenticate, &r) == nil && r.Verdict.Outcome == auth.Accept && !bytes.Contains(question, []byte(phrase)) {
		t.Errorf("%s accepts %q", g.path, question)
	}
	return bytes.Clone(answer), err
}

// endures checks that a question which need not be a frame is answered with one, or ends the instance: kits trust the broker's frames.
func (g kitGuest) endures(t *testing.T, question []byte) {
	for _, messages := range slices.Compact([]bool{false, g.hostState.contract == frame.Transform}) {
		if _, err := g.put(t, question, messages); err != nil && !errors.Is(err, ErrTrap) && !errors.Is(err, ErrFuel) {
			t.Errorf("%s, asked %q: %v", g.path, question, err)
		}
	}
}

// answers checks that nothing which a client can send ends an instance or spoils its answer.
func (g kitGuest) answers(t *testing.T, text []byte) {
	answer, err := g.put(t, g.framed(text), g.hostState.contract == frame.Transform)
	switch {
	case err != nil:
	case g.hostState.contract == frame.Transform:
		err = new(frame.AnswerReader).Read(answer, new(transform.Answer))
	case g.hostState.contract == frame.Auth:
		err = frame.ReadReply(answer, frame.Authenticate, new(frame.Reply))
	default:
		err = frame.ReadReply(answer, frame.Apply, new(frame.Reply))
	}
	if err != nil {
		t.Errorf("%s, shown %q: %v", g.path, text, err)
	}
}

const someJSON = `{"c": [1e3, {"\"": null}], "\u00e4": true, "a": "b"}`

// spoiled is b cut off at every fifth place, and with the byte there changed: that comes to each byte of a number in turn.
func spoiled(b []byte) (all [][]byte) {
	for at := 0; at < len(b); at += testsize.ForRace(5, 55) {
		all = append(all, b[:at], slices.Concat(b[:at], []byte{^b[at]}, b[at+1:]))
	}
	return all
}

func TestKitsWithSpoiledInput(t *testing.T) {
	for _, g := range openKitGuests(t) {
		t.Run(g.path, func(t *testing.T) {
			for _, question := range spoiled(g.framed([]byte("a"))) {
				g.endures(t, question)
			}
			for _, text := range spoiled([]byte(someJSON)) {
				g.answers(t, text)
			}
		})
	}
}

func FuzzKits(f *testing.F) {
	guests := openKitGuests(f)
	for which, g := range guests {
		f.Add(uint8(which), []byte(someJSON))
		f.Add(uint8(which), g.framed([]byte("a")))
		f.Add(uint8(which), frame.AppendQuestion(nil, &frame.Question{Call: frame.Open, Contract: g.hostState.contract, Settings: g.settings}))
	}
	f.Fuzz(func(t *testing.T, which uint8, input []byte) {
		g := guests[int(which)%len(guests)]
		input = input[:min(len(input), 1024)] // for which the fuel is enough
		g.endures(t, input)
		g.answers(t, input)
	})
}

// Importing only abort must not give a module the large fuel budget and the slower metering of one with a runtime.
func TestAbortImportKeepsShortCalls(t *testing.T) {
	t.Parallel()
	for path, short := range map[string]bool{
		"../examples/guests/tenant/assemblyscript/tenant.wasm": true, "testdata/console.wasm": false,
	} {
		p, _, err := readPlugin(t.Context(), &artefact.Artefact{Name: "test", Location: path})
		if err != nil {
			t.Fatal(err)
		}
		if p.short != short || !bytes.Contains(p.metered, []byte("\x03env\x05abort")) {
			t.Errorf("%s: short is %t, or it does not import abort", path, p.short)
		}
	}
}
