package httpapi

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

type readerConn struct {
	net.Conn
	from io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.from.Read(p) }

// checkRepair sends a message with a header block between other operations, in one piece and byte by byte.
func checkRepair(t rapid.TB, block, payload string) {
	repaired := string(repairHeader([]byte(block)))
	if _, err := nats.DecodeHeadersMsg([]byte(repaired)); err != nil {
		t.Fatalf("%q becomes %q: %v", block, repaired, err)
	}
	if _, err := nats.DecodeHeadersMsg([]byte(block)); err == nil && repaired != block {
		t.Fatalf("the valid block %q becomes %q", block, repaired)
	}
	if block == "" {
		repaired = ""
	}
	operations := func(block string) string {
		return fmt.Sprintf("PING\r\nMSG a 1 %d\r\n%s\r\nHMSG a 1 r %d %d\r\n%s%s\r\nPONG\r\n",
			len(payload), payload, len(block), len(block)+len(payload), block, payload)
	}
	for _, pace := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader} {
		got, err := io.ReadAll(pace(repairHeaders(readerConn{from: pace(strings.NewReader(operations(block)))})))
		if err != nil || string(got) != operations(repaired) {
			t.Fatalf("%q becomes %q, %v", operations(block), got, err)
		}
	}
}

var blockParts = []string{"NATS/1.0", " 503", " 5", "\r\n", "\n", "\r", "A: b", "broken", ":", "HMSG a 1 2 2\r\n"}

func TestAnyHeaderBlockIsRepairedAndPayloadsStay(t *testing.T) {
	t.Parallel()
	texts := rapid.SliceOfN(rapid.OneOf(rapid.SampledFrom(blockParts), rapid.String()), 0, 8)
	proptest.Check(t, func(t *rapid.T) {
		checkRepair(t, strings.Join(texts.Draw(t, "block"), ""), strings.Join(texts.Draw(t, "payload"), ""))
	})
}

func FuzzRepair(f *testing.F) {
	f.Add("NATS/1.0\r\nbroken\r\nA: b\r\n\r\n", "HMSG a 1 2 2\r\n")
	f.Fuzz(func(t *testing.T, block, payload string) { checkRepair(t, block, payload) })
}

func TestRepairKeepsTheStatusAndTheFields(t *testing.T) {
	t.Parallel()
	got := repairHeader([]byte("NATS/1.0 200 OK\r\nA: 1\r\nbroken\r\nB: 2"))
	if want := "NATS/1.0 200 OK\r\nA: 1\r\nB: 2\r\n\r\n"; !bytes.Equal(got, []byte(want)) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// checkPosition checks that a text is either applied as a position or refused, and that an ID overrides after.
func checkPosition(t rapid.TB, text string) {
	p, err := parsePosition(text, "now")
	switch {
	case text == "":
		if err != nil || p.anchor != atEnd {
			t.Errorf("now is %+v, %v", p, err)
		}
	case err == nil:
		digits := strings.TrimLeft(strconv.FormatUint(p.after, 10), "0")
		if p.anchor != atSequence || digits != strings.TrimLeft(text, "0") {
			t.Errorf("%q is %+v", text, p)
		}
	case !hasStatus(err, 400):
		t.Errorf("%q gives %v", text, err)
	}
}

func TestPositionIsAppliedOrRefused(t *testing.T) {
	t.Parallel()
	texts := rapid.OneOf(rapid.StringMatching(`[-+ ]?[0-9]{0,21}|now`), rapid.String())
	proptest.Check(t, func(t *rapid.T) { checkPosition(t, texts.Draw(t, "text")) })
}

func FuzzPosition(f *testing.F) {
	f.Add("17")
	f.Fuzz(func(t *testing.T, text string) { checkPosition(t, text) })
}
