package property

import (
	"bytes"
	"encoding/base64"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/header"
)

// Names of header fields.
const (
	// Pub marks a message of an MQTT client. Its value is the QoS, and optionally the PUBLISH flags as a hex digit.
	Pub             = "Nmqtt-Pub"
	Retain          = "Nmqtt-Retain"  // present if the message has the RETAIN flag; see retain.go
	Origin          = "Nmqtt-Origin"  // hash of the publisher's client ID, for the No Local option
	Expires         = "Nmqtt-Expires" // Unix seconds
	PayloadFormat   = "Nmqtt-Payload-Format"
	ContentType     = "Content-Type"
	ResponseTopic   = "Nmqtt-Response-Topic"
	CorrelationData = "Nmqtt-Correlation-Data" // base64
	UserProperty    = "Nmqtt-User-Property"    // base64url of the key, a dot, and base64url of the value
	// These repeat, in base64, a value with white space at an end, which readers of header lines remove.
	exactContentType   = "Nmqtt-Exact-Content-Type"
	exactResponseTopic = "Nmqtt-Exact-Response-Topic"

	ttl = "Nats-TTL"
)

const (
	crlf        = "\r\n"
	maxPlainKey = 255
	maxString   = math.MaxUint16
)

// Pair is one user property.
type Pair struct{ Key, Value []byte }

// Set is the properties of a message. Its slices are borrowed, and nil for an absent property.
type Set struct {
	HasFormat bool
	Format    byte // 1 for UTF-8
	HasExpiry bool
	Expiry    uint32 // seconds from now

	ContentType, ResponseTopic, CorrelationData []byte
	User                                        []Pair
}

// Reset empties the set and keeps its memory.
func (s *Set) Reset() {
	clear(s.User)
	*s = Set{User: s.User[:0]}
}

// Empty reports whether the set has no property.
func (s *Set) Empty() bool {
	return !s.HasFormat && !s.HasExpiry && s.ContentType == nil && s.ResponseTopic == nil && s.CorrelationData == nil &&
		len(s.User) == 0
}

// AppendBlock appends the header block of a published message. s is nil for MQTT 3.1.1.
func AppendBlock(dst []byte, qos byte, retain bool, s *Set, now time.Time) []byte {
	dst = append(append(dst, header.VersionLine+Pub+":"...), '0'+qos)
	if retain {
		dst = append(dst, '0'+(qos<<1|1))
	}
	dst = append(dst, crlf...)
	if s != nil {
		dst = s.AppendFields(dst, now)
	}
	return append(dst, crlf...)
}

// AppendFields appends one header line per property. A content type that a header line cannot hold is left out, and the
// response topic must be a valid topic name.
func (s *Set) AppendFields(dst []byte, now time.Time) []byte {
	if s.HasFormat {
		dst = append(append(append(dst, PayloadFormat+": "...), '0'+s.Format&1), crlf...)
	}
	if s.HasExpiry {
		dst = append(strconv.AppendInt(append(dst, Expires+": "...), now.Unix()+int64(s.Expiry), 10), crlf...)
	}
	if s.ContentType != nil && SingleLine(s.ContentType) {
		dst = appendText(dst, ContentType, exactContentType, s.ContentType)
	}
	if s.ResponseTopic != nil && SingleLine(s.ResponseTopic) {
		dst = appendText(dst, ResponseTopic, exactResponseTopic, s.ResponseTopic)
	}
	if s.CorrelationData != nil {
		dst = append(base64.StdEncoding.AppendEncode(append(dst, CorrelationData+": "...), s.CorrelationData), crlf...)
	}
	for _, p := range s.User {
		if plainKey(p.Key) && plainValue(p.Value) {
			dst = append(append(append(dst, p.Key...), ": "...), p.Value...)
		} else {
			dst = append(base64.RawURLEncoding.AppendEncode(append(dst, UserProperty+": "...), p.Key), '.')
			dst = base64.RawURLEncoding.AppendEncode(dst, p.Value)
		}
		dst = append(dst, crlf...)
	}
	return dst
}

// appendText appends a field, and then its exact form if the line would not keep the value.
func appendText(dst []byte, name, exactName string, value []byte) []byte {
	dst = append(append(append(append(dst, name...), ": "...), value...), crlf...)
	if !plainValue(value) {
		dst = append(append(dst, exactName...), ": "...)
		dst = append(base64.StdEncoding.AppendEncode(dst, value), crlf...)
	}
	return dst
}

// restoreText returns the value that an exact field encodes, unless the plain field has been changed or removed since.
func restoreText(plain, encoded []byte) []byte {
	if plain == nil || encoded == nil {
		return plain
	}
	exact, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil || len(exact) == 0 || !ValidString(exact) ||
		!bytes.Equal(bytes.TrimSpace(exact), bytes.TrimSpace(plain)) {
		return plain
	}
	return exact
}

// SingleLine reports whether a header line can hold the text.
func SingleLine(text []byte) bool { return !bytes.ContainsAny(text, "\r\n\x00") }

func plainKey(key []byte) bool {
	for _, c := range key {
		if c <= ' ' || c > '~' || c == ':' {
			return false
		}
	}
	return len(key) > 0 && len(key) <= maxPlainKey && !reserved(key)
}

func plainValue(value []byte) bool {
	return SingleLine(value) && len(bytes.TrimSpace(value)) == len(value)
}

// reserved reports whether a field of that name is not a user property.
func reserved(name []byte) bool {
	return hasPrefixFold(name, "Nats-") || hasPrefixFold(name, "Nmqtt-") ||
		len(name) == len(ContentType) && hasPrefixFold(name, ContentType)
}

func hasPrefixFold(name []byte, prefix string) bool {
	return len(name) >= len(prefix) && bytes.EqualFold(name[:len(prefix)], []byte(prefix))
}

// ValidString reports whether text may be sent as an MQTT string.
func ValidString(text []byte) bool {
	return len(text) <= maxString && bytes.IndexByte(text, 0) < 0 && utf8.Valid(text)
}

// Read replaces the set by the properties in any header block, and skips fields that MQTT cannot carry. It reports
// false if the message has expired.
func (s *Set) Read(block []byte, now time.Time) (live bool) {
	s.Reset()
	live, absolute := true, false
	var exactType, exactTopic []byte
	for name, value := range header.Fields(block) {
		switch string(name) {
		case Pub:
		case PayloadFormat:
			s.HasFormat = string(value) == "0" || string(value) == "1"
			if s.HasFormat {
				s.Format = value[0] - '0'
			}
		case Expires:
			if at, err := strconv.ParseInt(string(value), 10, 64); err == nil {
				s.HasExpiry = true
				absolute = true
				live = at >= now.Unix()
				s.Expiry = uint32(min(max(at, now.Unix())-now.Unix(), math.MaxUint32))
			}
		case ttl:
			if seconds, ok := parseTTL(string(value)); ok && !absolute {
				s.HasExpiry = true
				s.Expiry = seconds
			}
		case ResponseTopic:
			if ValidString(value) && !bytes.ContainsAny(value, "+#") {
				s.ResponseTopic = value
			}
		case CorrelationData:
			if data, err := base64.StdEncoding.AppendDecode([]byte{}, value); err == nil && len(data) <= maxString {
				s.CorrelationData = data
			}
		case exactContentType:
			exactType = value
		case exactResponseTopic:
			exactTopic = value
		case UserProperty:
			s.addEncoded(value)
		default:
			s.addPlain(name, value)
		}
	}
	s.ContentType = restoreText(s.ContentType, exactType)
	s.ResponseTopic = restoreText(s.ResponseTopic, exactTopic)
	if len(s.ResponseTopic) == 0 {
		s.ResponseTopic = nil
	}
	return live
}

func (s *Set) addPlain(name, value []byte) {
	switch {
	case !ValidString(name) || !ValidString(value):
	case !reserved(name):
		s.User = append(s.User, Pair{name, value})
	case hasPrefixFold(name, ContentType):
		s.ContentType = value
	}
}

func (s *Set) addEncoded(field []byte) {
	encodedKey, encodedValue, _ := bytes.Cut(field, []byte{'.'})
	key, keyErr := base64.RawURLEncoding.AppendDecode(nil, bytes.TrimRight(encodedKey, "="))
	value, valueErr := base64.RawURLEncoding.AppendDecode(nil, bytes.TrimRight(encodedValue, "="))
	if keyErr == nil && valueErr == nil && ValidString(key) && ValidString(value) {
		s.User = append(s.User, Pair{key, value})
	}
}

// WithExpiry returns a header block in which a Nats-TTL also has the form of an expiry, which stored copies keep.
func WithExpiry(block []byte, now time.Time) []byte {
	seconds, ok := parseTTL(string(header.Get(block, ttl)))
	if !ok {
		return block
	}
	return header.AppendSet(nil, block, Expires, strconv.AppendInt(nil, now.Unix()+int64(seconds), 10))
}

// parseTTL reads a duration or a number of seconds.
func parseTTL(text string) (seconds uint32, ok bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		d, _ := time.ParseDuration(text)
		n = int64(d / time.Second)
	}
	return uint32(min(max(n, 0), math.MaxUint32)), n > 0
}

// Published returns the QoS and the RETAIN flag with which an MQTT client published a message. ok is false for the
// message of a NATS client.
func Published(block []byte) (qos byte, retain, ok bool) {
	const first = header.VersionLine + Pub + ":"
	var value []byte
	if len(block) > len(first)+1 && string(block[:len(first)]) == first && block[len(first)] != ' ' {
		value = block[len(first):]
	} else if len(block) > 0 {
		value = header.Get(block, Pub)
	}
	if len(value) == 0 || value[0] < '0' || value[0] > '2' {
		return 0, false, false
	}
	hasFlag := len(value) > 1 && bytes.IndexByte([]byte("13579bdf"), value[1]) >= 0
	mayHaveField := len(block) > len(first)+len(Retain)
	return value[0] - '0', hasFlag || mayHaveField && header.Has(block, Retain), true
}

// ExpiresAt returns the time from which a message is no longer delivered, if it has one.
func ExpiresAt(block []byte) (at time.Time, ok bool) {
	value, found := header.Lookup(block, Expires)
	if !found {
		return time.Time{}, false
	}
	seconds, err := strconv.ParseInt(string(value), 10, 64)
	return time.Unix(seconds, 0), err == nil
}
