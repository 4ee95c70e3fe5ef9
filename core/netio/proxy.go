package netio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	// proxyTimeout is how long the PROXY header may take to arrive.
	proxyTimeout = 5 * time.Second
	// maxProxyLine is the longest header of version 1 in bytes, with its CRLF.
	maxProxyLine = 107
	// proxyFixed is the length in bytes of the fixed part of a version 2 header.
	proxyFixed = 16

	proxyPrefix    = "PROXY "
	proxySignature = "\r\n\r\n\x00\r\nQUIT\n"
)

// Reasons why a PROXY header is refused; errors wrap them.
var (
	errProxyLine    = errors.New("the line is too long")
	errProxyFields  = errors.New("wrong number of fields")
	errProxyAddress = errors.New("invalid address")
	errProxyBinary  = errors.New("invalid header of version 2")
	errProxyCut     = errors.New("the header ends in the middle")
)

// proxyHeader is a parsed PROXY protocol header.
type proxyHeader struct {
	source netip.AddrPort // the client's address; invalid if the proxy connected for itself or does not know it
	size   int            // in bytes; 0 if there is no header
}

// parseProxyHeader parses the header of version 1 or 2 at the start of p, if there is one. It returns more while p is
// too short to decide.
func parseProxyHeader(p []byte) (h proxyHeader, more bool, err error) {
	switch {
	case begins(p, proxyPrefix):
		return parseProxyLine(p)
	case begins(p, proxySignature):
		return parseProxyBinary(p)
	}
	return proxyHeader{}, false, nil
}

// begins reports whether p and prefix agree in the bytes that both have.
func begins(p []byte, prefix string) bool {
	n := min(len(p), len(prefix))
	return string(p[:n]) == prefix[:n]
}

func parseProxyLine(p []byte) (h proxyHeader, more bool, err error) {
	end := bytes.Index(p[:min(len(p), maxProxyLine)], []byte("\r\n"))
	if end < 0 {
		if len(p) >= maxProxyLine {
			return proxyHeader{}, false, errProxyLine
		}
		return proxyHeader{}, true, nil
	}
	h.size = end + len("\r\n")
	fields := strings.Split(string(p[len(proxyPrefix):end]), " ")
	if fields[0] == "UNKNOWN" {
		return h, false, nil
	}
	if len(fields) != 5 {
		return proxyHeader{}, false, fmt.Errorf("%w: %d instead of 5", errProxyFields, len(fields))
	}
	four, err := proxyFamily(fields[0])
	if err != nil {
		return proxyHeader{}, false, err
	}
	if h.source, err = proxyAddress(fields[1], fields[3], four); err != nil {
		return proxyHeader{}, false, err
	}
	_, err = proxyAddress(fields[2], fields[4], four)
	return h, false, err
}

func proxyFamily(text string) (four bool, err error) {
	switch text {
	case "TCP4":
		return true, nil
	case "TCP6":
		return false, nil
	}
	return false, fmt.Errorf("%w: unknown family %q", errProxyAddress, text)
}

// proxyAddress parses an address of a version 1 header.
func proxyAddress(host, port string, four bool) (netip.AddrPort, error) {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%w: %w", errProxyAddress, err)
	}
	if ip.Is4() != four {
		return netip.AddrPort{}, fmt.Errorf("%w: %v is of the other family", errProxyAddress, ip)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%w: port %q", errProxyAddress, port)
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(n)), nil
}

// Values of the two bytes that follow the version 2 signature.
const (
	proxyLocal   = 0x20 // version and command
	proxyForward = 0x21

	proxyStream = 1 // lower half of the family byte
)

// proxyFamilies are the lengths of an address by the upper half of the family
// byte; 0 when the header has none.
var proxyFamilies = map[byte]int{0: 0, 1: 4, 2: 16}

func parseProxyBinary(p []byte) (h proxyHeader, more bool, err error) {
	if len(p) < proxyFixed {
		return proxyHeader{}, true, nil
	}
	command, family := p[len(proxySignature)], p[len(proxySignature)+1]
	h.size = proxyFixed + int(binary.BigEndian.Uint16(p[proxyFixed-2:]))
	address, known := proxyFamilies[family>>4]
	switch {
	case command != proxyLocal && command != proxyForward:
		return proxyHeader{}, false, fmt.Errorf("%w: version and command %#x", errProxyBinary, command)
	case command == proxyForward && family&0xf != proxyStream:
		return proxyHeader{}, false, fmt.Errorf("%w: not a stream, %#x", errProxyBinary, family)
	case command == proxyForward && !known:
		return proxyHeader{}, false, fmt.Errorf("%w: family %#x", errProxyBinary, family)
	case len(p) < h.size:
		return proxyHeader{}, true, nil
	case command == proxyLocal || address == 0:
		return h, false, nil
	}
	block := p[proxyFixed:h.size]
	if len(block) < 2*address+4 {
		return proxyHeader{}, false, fmt.Errorf("%w: %d bytes of addresses", errProxyBinary, len(block))
	}
	ip, _ := netip.AddrFromSlice(block[:address]) // 4 or 16 bytes
	h.source = netip.AddrPortFrom(ip.Unmap(), binary.BigEndian.Uint16(block[2*address:]))
	return h, false, nil
}

// ReadProxyHeader consumes the PROXY header, if the connection starts with one, and updates RemoteAddr.
func (c *Conn) ReadProxyHeader() error {
	h, err := c.peekProxyHeader(time.Now().Add(proxyTimeout))
	if err != nil {
		return err
	}
	c.peeked = c.peeked[h.size:]
	if h.source.IsValid() {
		c.remote = h.source
	}
	return nil
}

func (c *Conn) peekProxyHeader(deadline time.Time) (proxyHeader, error) {
	for {
		if len(c.peeked) > 0 {
			h, more, err := parseProxyHeader(c.peeked)
			if !more || err != nil {
				return h, err
			}
		}
		err := c.readMore(deadline)
		decided := len(c.peeked) >= min(len(proxyPrefix), len(proxySignature))
		switch {
		case err == nil:
		case errors.Is(err, os.ErrDeadlineExceeded) && !decided:
			return proxyHeader{}, nil // a direct client that has sent little or nothing
		case errors.Is(err, io.EOF) && len(c.peeked) == 0:
			return proxyHeader{}, nil // the next read sees the end again
		case errors.Is(err, io.EOF):
			return proxyHeader{}, errProxyCut
		case errors.Is(err, net.ErrClosed):
			return proxyHeader{}, err
		default:
			return proxyHeader{}, fmt.Errorf("%w: %w", errProxyCut, err)
		}
	}
}
