package header

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

type field struct{ name, value string }

func fieldsOf(block []byte) (all []field) {
	for name, value := range Fields(block) {
		all = append(all, field{string(name), string(value)})
	}
	return all
}

// modelFields states what Fields yields in another way.
func modelFields(block string) (all []field) {
	for _, line := range strings.Split(block, "\r\n")[1:] {
		if name, value, ok := strings.Cut(line, ":"); ok {
			all = append(all, field{name, strings.TrimLeft(value, " ")})
		}
	}
	return all
}

var grammar = regexp.MustCompile(`\ANATS/1\.0( [^\r\n\x00]*)?\r\n([!-9;-~]+:[^\r\n\x00]*\r\n)*\r\n\z`)

// checkProperties checks every function on one block, which may be malformed, and one value.
func checkProperties(t *testing.T, text, value string) {
	t.Helper()
	block, want := []byte(text), modelFields(text)
	blanked := string(bytes.ReplaceAll(bytes.ReplaceAll([]byte(value), []byte("\r"), []byte(" ")),
		[]byte("\n"), []byte(" ")))
	added := field{"Id", strings.TrimLeft(blanked, " ")}
	isID := func(f field) bool { return f.name == "Id" }
	expect := func(what string, got []byte, want []field) {
		t.Helper()
		got, ok := bytes.CutPrefix(got, []byte("dst"))
		if !ok || !slices.Equal(fieldsOf(got), want) {
			t.Fatalf("%s of %q, %q = %q, want the fields %q", what, text, value, got, want)
		}
	}

	expect("Fields", []byte("dst"+text), want)
	if got := Valid(block); got != grammar.MatchString(text) {
		t.Fatalf("Valid(%q) = %v", text, got)
	}
	first := slices.IndexFunc(want, isID)
	if got, ok := Lookup(block, "Id"); ok != (first >= 0) || ok && string(got) != want[first].value {
		t.Fatalf("Lookup(%q) = %q, %v", text, got, ok)
	}

	w := Extend([]byte("dst"), block)
	w.Add("Id", value)
	expect("Extend", w.End(), append(slices.Clone(want), added))

	without := AppendWithout([]byte("dst"), block, func(name []byte) bool { return string(name) == "Id" })
	expect("AppendWithout", without, slices.DeleteFunc(slices.Clone(want), isID))

	replaced := slices.Clone(want)
	if first >= 0 {
		replaced[first] = added
	}
	expect("AppendReplaced", AppendReplaced([]byte("dst"), block, "Id", value), replaced)

	set := AppendSet(nil, block, "Id", []byte(value))
	if len(set) > len(block)+len("Id")+len(value)+SetOverhead {
		t.Fatalf("AppendSet(%q, %q) is longer than promised: %q", text, value, set)
	}
	var lenient []string // the values that a client finds which splits at LF and ignores case and blanks
	for _, line := range strings.Split(string(set), "\n")[1:] {
		if name, value, _ := strings.Cut(line, ":"); strings.EqualFold(strings.TrimSpace(name), "Id") {
			lenient = append(lenient, value)
		}
	}
	if !slices.Equal(lenient, []string{" " + blanked + "\r"}) || Valid(block) && !strings.Contains(value, "\x00") &&
		!Valid(set) {
		t.Fatalf("AppendSet(%q, %q) = %q", text, value, set)
	}
	if string(block) != text {
		t.Fatalf("the block %q was changed to %q", text, block)
	}
}

func TestRandomBlocksFollowTheModel(t *testing.T) {
	t.Parallel()
	pieces := []string{"\r\n", "\r\n", "\r\nId: ", "\r\nA: ", "\r", "\n", ":", " ", "Id", "id", "x", "\x00", "\xff"}
	random := rand.New(rand.NewPCG(1, 2))
	draw := func(limit int) (text string) {
		for range random.IntN(limit) {
			text += pieces[random.IntN(len(pieces))]
		}
		return text
	}
	valid := 0
	for range 20_000 {
		block := []string{"", Version, Version + " 503"}[random.IntN(3)] + draw(8) + []string{"",
			"\r\n\r\n"}[random.IntN(2)]
		checkProperties(t, block, draw(4))
		if Valid([]byte(block)) {
			valid++
		}
	}
	if valid < 500 {
		t.Errorf("only %d blocks were well-formed", valid)
	}
}

func FuzzBlock(f *testing.F) {
	f.Add("NATS/1.0\r\nId: 1\r\nid : 2\r\n\r\n", "new")
	f.Add("NATS/1.0 503\nId: forged\r\nA: b\nID:c\r\nId", "a\r\nb")
	f.Add("x", "")
	f.Fuzz(checkProperties)
}

func TestWriterProducesTheWireFormat(t *testing.T) {
	t.Parallel()
	w := NewStatus(nil, "500 two\nlines")
	w.Add("A", "b")
	w.AddUint("N", 7)
	w.AddTime("T", time.Unix(1, 5).In(time.FixedZone("", 3600)))
	want := "NATS/1.0 500 two lines\r\nA: b\r\nN: 7\r\nT: 1970-01-01T00:00:01.000000005Z\r\n\r\n"
	if got := w.End(); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if status, ok := Status([]byte(want)); !ok || string(status) != "500 two lines" {
		t.Errorf("status %q, %v", status, ok)
	}
	if _, ok := Status([]byte(VersionLine)); ok {
		t.Error("a block without a status has one")
	}
}

func TestDroppingEveryFieldLeavesNoBlock(t *testing.T) {
	t.Parallel()
	block := []byte("NATS/1.0 503\r\nNats-A: 1\r\n\r\n")
	if got := AppendWithout(nil, block, func(name []byte) bool { return HasPrefix(name, "X", "Nats-") }); len(got) > 0 {
		t.Errorf("got %q", got)
	}
}

func TestReadingAndWritingAllocateNothing(t *testing.T) { // AllocsPerRun forbids t.Parallel
	block := []byte("NATS/1.0 100\r\nNats-Trace-Origin-Account-With-A-Long-Name: 1\r\nB: 2\r\n\r\n")
	buf := make([]byte, 256)
	allocations := testing.AllocsPerRun(10, func() {
		if len(GetFold(block, "nats-trace-origin-account-with-a-long-name"))+len(Get(block, "B")) != 2 {
			t.Error("a field was not found")
		}
		w := Extend(buf[:0], block)
		w.AddUint("N", 1)
		w.End()
		AppendSet(buf[:0], block, "B", block[:4])
		AppendWithout(buf[:0], block, func(name []byte) bool { return HasPrefix(name, "B") })
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
