package certs

import (
	"bytes"
	"encoding/base64"
	"io"
	"time"

	"github.com/klauspost/compress/s2"
	"golang.org/x/crypto/ocsp"
)

// cachedResponse is an entry of the peer cache's file.
type cachedResponse struct {
	Subject  string         `json:"subject,omitempty"`
	CachedAt time.Time      `json:"cached_at"`
	Status   responseStatus `json:"resp_status"`
	Until    time.Time      `json:"resp_expires"` // zero for no expiry
	Response packed         `json:"resp"`         // as it was received
}

// responseStatus is a status of golang.org/x/crypto/ocsp that is encoded as a word.
type responseStatus int

// MarshalText implements encoding.TextMarshaler.
func (s responseStatus) MarshalText() ([]byte, error) { return []byte(statusText(int(s))), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An unrecognized word is read as "unknown".
func (s *responseStatus) UnmarshalText(word []byte) error {
	*s = ocsp.Unknown
	for _, known := range []int{ocsp.Good, ocsp.Revoked} {
		if string(word) == statusText(known) {
			*s = responseStatus(known)
		}
	}
	return nil
}

// packed is a byte slice that is encoded as an S2 stream.
type packed []byte

// MarshalText implements encoding.TextMarshaler.
func (p packed) MarshalText() ([]byte, error) {
	var out bytes.Buffer
	w := s2.NewWriter(&out)
	if _, err := w.Write(p); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return base64.StdEncoding.AppendEncode(nil, out.Bytes()), nil
}

// maxUnpacked limits the decompressed size. No valid response is that large.
const maxUnpacked = 1 << 20

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *packed) UnmarshalText(text []byte) error {
	stream, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	*p, err = io.ReadAll(io.LimitReader(s2.NewReader(bytes.NewReader(stream)), maxUnpacked))
	return err
}
