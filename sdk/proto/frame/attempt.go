package frame

import (
	"crypto/x509"
	"net/netip"

	"github.com/trellismq/trellis/sdk/auth"
)

func attempt(r *fieldCodec, a *auth.Attempt) {
	integer(r, 1, &a.ID)
	var remote string // address:port
	if !r.reading && a.Remote.IsValid() {
		remote = a.Remote.String()
	}
	r.textsFrom(2, (*string)(&a.Type), &remote, &a.User, &a.Password, &a.Token, &a.NKey, &a.Signature, &a.JWT)
	if r.reading {
		a.Remote = readRemote(r, remote)
	}
	r.bytes(10, &a.Nonce)
	r.textsFrom(11, &a.Name, &a.Lang, &a.Version)
	integer(r, 14, &a.Protocol)
	optional(r, 15, &a.TLS, tlsState)
	r.text(16, &a.Proxy)
	optional(r, 17, &a.Before, identity)
	optional(r, 18, &a.Judged, verdict)
	r.flag(19, &a.Default)
	r.flag(20, &a.Recheck)
}

func readRemote(r *fieldCodec, text string) netip.AddrPort {
	if text == "" {
		return netip.AddrPort{}
	}
	read, err := parseRemote(text)
	if err != nil {
		r.fail("%q is not an address", text)
	}
	return read
}

// parseRemote is netip.ParseAddrPort with a fast path for IPv4 that makes no calls, because function calls are
// expensive in a Go guest (docs/design/rationale.md, "WASM guests").
func parseRemote(text string) (netip.AddrPort, error) {
	var address, number uint32 // the completed octets, and the current number
	parts, digits := 0, 0
	for i := range len(text) {
		c := uint32(text[i])
		switch {
		case c-'0' < 10 && digits < 5 && (digits == 0 || number > 0):
			number = 10*number + c - '0'
			digits++
		case digits > 0 && number <= 0xff && (c == '.' && parts < 3 || c == ':' && parts == 3):
			address = address<<8 | number
			parts++
			number = 0
			digits = 0
		default:
			return netip.ParseAddrPort(text)
		}
	}
	if parts < 4 || digits == 0 || number > 0xffff {
		return netip.ParseAddrPort(text)
	}
	ip := [4]byte{byte(address >> 24), byte(address >> 16), byte(address >> 8), byte(address)}
	return netip.AddrPortFrom(netip.AddrFrom4(ip), uint16(number)), nil
}

func tlsState(r *fieldCodec, s *auth.TLSState) {
	certificates(r, 1, &s.PeerCertificates)
	r.flag(2, &s.MapUser)
	integer(r, 3, &s.Version)
	integer(r, 4, &s.Cipher)
}

// certificates encodes or decodes certificates in DER.
func certificates(r *fieldCodec, number uint16, v *[]*x509.Certificate) {
	if !r.reading {
		for _, c := range *v {
			r.put(number, len(c.Raw))
			r.b = append(r.b, c.Raw...)
		}
		return
	}
	*v = nil
	r.each(number, func(value []byte) {
		c, err := x509.ParseCertificate(value)
		if err != nil {
			r.fail("a certificate cannot be read: %v", err)
			return
		}
		*v = append(*v, c)
	})
}
