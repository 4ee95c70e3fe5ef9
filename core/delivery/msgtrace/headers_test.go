package msgtrace

import (
	"bytes"
	"strings"
	"testing"
)

func TestSampledTraceParent(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{
		"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01": true, "00-a-b-ff": true, "00-a-b-03": true,
		"00-a-b-00": false, "00-a-b-02": false, "00-a-b-1": false, "00-a-b-001": false, "00-a-b-0g": false,
		"00-a-01": false, "00-a-b-c-01": false, "": false,
	} {
		if got := isSampled(value); got != want {
			t.Errorf("%q is sampled: %v", value, got)
		}
	}
}

// Whatever is sent as a header block, what is read from it stands in it.
func FuzzTraceHeaders(f *testing.F) {
	for _, block := range []string{
		"NATS/1.0\r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest: t\r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest:t\r\nTraceparent: 00-a-b-01\r\n",
		"NATS/1.0\r\nA:\r\n:b\r\nno colon\r\nA: 1\r\nA:  2 \r\ncut: off", "", "\r\n", "NATS/1.0 503\r\n\r\n",
	} {
		f.Add([]byte(block))
	}
	f.Fuzz(func(t *testing.T, block []byte) {
		h := ParseHeaders(block)
		asked := h.External()
		for name, values := range h {
			asked = asked || name == DestHeader
			if name == "" || len(values) == 0 || strings.Contains(name, ":") || !bytes.Contains(block, []byte("\r\n"+name+":")) {
				t.Errorf("header %q: %q", name, values)
			}
			for _, value := range values {
				if value == "" || strings.TrimSpace(value) != value || strings.Contains(value, "\r\n") || !bytes.Contains(block, []byte(value)) {
					t.Errorf("header %q: %q", name, value)
				}
			}
		}
		if asked && !bytes.Contains(block, []byte(DestHeader)) && !bytes.Contains(bytes.ToLower(block), []byte("traceparent")) {
			t.Errorf("%q asks for a trace", block)
		}
	})
}
