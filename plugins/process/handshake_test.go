package process

import (
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestOutputBeforeTheHandshakeIsLogged(t *testing.T) {
	t.Parallel()
	_, _, seen := opened(t, "greets", "")
	for _, want := range []string{"a banner", "1|2|3|4|5", "loading..."} {
		if !strings.Contains(seen.log.Logged(), want) {
			t.Errorf("the log lacks %q", want)
		}
	}
}

func findsHandshake(t *rapid.T) {
	const line = "1|1|unix|/socket|grpc|\n"
	noise := rapid.StringMatching(`[a-h0-9|{\r\n ]*`)
	text := noise.Draw(t, "before") + line + noise.Draw(t, "after")
	size := rapid.IntRange(1, len(text)).Draw(t, "size of a write")
	read, write := io.Pipe()
	h := &handshake{to: write, rest: &output{log: slog.New(slog.DiscardHandler)}}
	go func() {
		defer write.Close()
		for part := range slices.Chunk([]byte(text), size) {
			_, _ = h.Write(part)
		}
	}()
	if got, _ := io.ReadAll(read); string(got) != line {
		t.Fatalf("passed on %q", got)
	}
}

func TestTheHandshakeIsFoundInAnyOutput(t *testing.T) { proptest.Check(t, findsHandshake) }

func FuzzHandshake(f *testing.F) { f.Fuzz(rapid.MakeFuzz(findsHandshake)) }
