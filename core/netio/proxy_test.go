package netio

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

// proxyV2 is a header of version 2.
func proxyV2(command, family byte, block string) string {
	return proxySignature + string([]byte{command, family, byte(len(block) >> 8), byte(len(block))}) + block
}

const (
	fourBlock = "\xc0\x00\x02\x01\x0a\x00\x00\x01\x1f\x90\x10\x7e" // 192.0.2.1:8080 to 10.0.0.1:4222
	sixBlock  = "\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01" +
		"\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x1f\x90\x10\x7e"
)

func TestProxyHeader(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, in, source string
		size             int // 0: none, -1: more is needed
		err              error
	}{
		{"v1 IPv4", "PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222\r\nCONNECT", "192.0.2.1:8080", 41, nil},
		{"v1 IPv6", "PROXY TCP6 2001:db8::1 2001:db8::2 8080 4222\r\n", "[2001:db8::1]:8080", 46, nil},
		{"v1 unknown", "PROXY UNKNOWN\r\n", "", 15, nil},
		{"v1 unknown with more", "PROXY UNKNOWN ff ff 1 2 anything\r\n", "", 34, nil},
		{"v1 cut", "PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222\r", "", -1, nil},
		{"v1 begun", "PRO", "", -1, nil},
		{"v1 too long", "PROXY UNKNOWN " + strings.Repeat("x", 100), "", 0, errProxyLine},
		{"v1 too few fields", "PROXY TCP4 192.0.2.1 10.0.0.1 8080\r\n", "", 0, errProxyFields},
		{"v1 too many fields", "PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222 1\r\n", "", 0, errProxyFields},
		{"v1 two blanks", "PROXY TCP4 192.0.2.1  10.0.0.1 8080 4222\r\n", "", 0, errProxyFields},
		{"v1 bad family", "PROXY UDP4 192.0.2.1 10.0.0.1 8080 4222\r\n", "", 0, errProxyAddress},
		{"v1 bad source", "PROXY TCP4 192.0.2.256 10.0.0.1 8080 4222\r\n", "", 0, errProxyAddress},
		{"v1 bad destination", "PROXY TCP4 192.0.2.1 x 8080 4222\r\n", "", 0, errProxyAddress},
		{"v1 bad port", "PROXY TCP4 192.0.2.1 10.0.0.1 65536 4222\r\n", "", 0, errProxyAddress},
		{"v1 bad second port", "PROXY TCP4 192.0.2.1 10.0.0.1 1 -1\r\n", "", 0, errProxyAddress},
		{"v1 IPv6 as TCP4", "PROXY TCP4 ::1 ::1 1 2\r\n", "", 0, errProxyAddress},
		{"v1 mapped as TCP4", "PROXY TCP4 ::ffff:192.0.2.1 ::1 1 2\r\n", "", 0, errProxyAddress},
		{"v1 IPv4 as TCP6", "PROXY TCP6 192.0.2.1 10.0.0.1 1 2\r\n", "", 0, errProxyAddress},
		{"v2 IPv4", proxyV2(0x21, 0x11, fourBlock) + "CONNECT", "192.0.2.1:8080", 28, nil},
		{"v2 IPv4 with more", proxyV2(0x21, 0x11, fourBlock+"\x03\x00\x01x"), "192.0.2.1:8080", 32, nil},
		{"v2 IPv6", proxyV2(0x21, 0x21, sixBlock), "[2001:db8::1]:8080", 52, nil},
		{"v2 local", proxyV2(0x20, 0x00, ""), "", 16, nil},
		{"v2 local with addresses", proxyV2(0x20, 0x11, fourBlock), "", 28, nil},
		{"v2 unspecified", proxyV2(0x21, 0x01, "tlv"), "", 19, nil},
		{"v2 cut", proxyV2(0x21, 0x11, fourBlock)[:20], "", -1, nil},
		{"v2 begun", proxySignature[:7], "", -1, nil},
		{"v2 other version", proxyV2(0x11, 0x11, fourBlock), "", 0, errProxyBinary},
		{"v2 other command", proxyV2(0x22, 0x11, fourBlock), "", 0, errProxyBinary},
		{"v2 datagram", proxyV2(0x21, 0x12, fourBlock), "", 0, errProxyBinary},
		{"v2 neither", proxyV2(0x21, 0x00, ""), "", 0, errProxyBinary},
		{"v2 unix", proxyV2(0x21, 0x31, strings.Repeat("x", 216)), "", 0, errProxyBinary},
		{"v2 short IPv4", proxyV2(0x21, 0x11, fourBlock[:11]), "", 0, errProxyBinary},
		{"v2 short IPv6", proxyV2(0x21, 0x21, sixBlock[:35]), "", 0, errProxyBinary},
		{"no header", "CONNECT {}\r\n", "", 0, nil},
		{"a ping", "PING\r\n", "", 0, nil},
		{"a line end", "\r\n\r\nPING\r\n", "", 0, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h, more, err := parseProxyHeader([]byte(tt.in))
			if !errors.Is(err, tt.err) || tt.err == nil && err != nil {
				t.Fatalf("error %v, want %v", err, tt.err)
			}
			if more != (tt.size < 0) {
				t.Fatalf("more is needed: %v", more)
			}
			var want netip.AddrPort
			if tt.source != "" {
				want = netip.MustParseAddrPort(tt.source)
			}
			if err == nil && (h.source != want || h.size != max(tt.size, 0)) {
				t.Errorf("%+v, want %v and %d bytes", h, want, tt.size)
			}
		})
	}
}

// Whatever comes, a header ends within what was given, and giving it byte by byte
// comes to the same.
func FuzzProxyHeader(f *testing.F) {
	f.Add([]byte("PROXY TCP4 192.0.2.1 10.0.0.1 8080 4222\r\n"))
	f.Add([]byte("PROXY UNKNOWN\r\n"))
	f.Add([]byte(proxyV2(0x21, 0x11, fourBlock)))
	f.Add([]byte(proxyV2(0x21, 0x21, sixBlock)))
	f.Add([]byte("PING\r\n"))
	f.Fuzz(func(t *testing.T, p []byte) {
		if len(p) == 0 {
			return
		}
		h, more, err := parseProxyHeader(p)
		if h.size > len(p) && !more {
			t.Fatalf("a header of %d bytes in %d", h.size, len(p))
		}
		for n := 1; n <= len(p); n++ {
			h1, more1, err1 := parseProxyHeader(p[:n])
			if more1 {
				continue
			}
			if more || h1 != h || (err1 == nil) != (err == nil) {
				t.Fatalf("the first %d bytes are %+v, %v; all are %+v, %v", n, h1, err1, h, err)
			}
			return
		}
		if !more {
			t.Fatalf("%+v, %v in one piece only", h, err)
		}
	})
}
