package mqttcopy

import (
	"bytes"
	"iter"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
)

// Prefixes of subjects.
const (
	Internal     = "$MQTT."
	Messages     = "$MQTT.msgs."
	Retained     = "$MQTT.rmsgs."
	Held         = "$MQTT.qos2.in."
	Outgoing     = "$MQTT.out."
	Deliveries   = "$MQTT.sub."
	Certificates = "$sparkplug.certificates."
)

// Withheld is the original subject of an empty copy that replaces a forbidden one, where a stream or a consumer waits
// for an acknowledgement. No MQTT filter matches it.
const Withheld = "$MQTT.withheld"

// SubjectField has the original subject of a message below [Held] or [Outgoing].
const SubjectField = "Nmqtt-Subject"

// IsInternal reports whether a subject belongs to the state of MQTT sessions.
func IsInternal(name []byte) bool { return header.HasPrefix(name, Internal) }

// IsSessionTraffic reports whether a subject may carry a copy without naming its original: in a session record, a
// QoS 2 exchange, a consumer's delivery or a response of JetStream.
func IsSessionTraffic(name []byte) bool {
	return IsInternal(name) && header.HasPrefix(name,
		Held, Outgoing, Deliveries, Sessions, "$MQTT.share.", "$MQTT.deliver.", "$MQTT.JSA.")
}

// MayMatch reports whether a subscription may match a copy.
func MayMatch(pattern string) bool {
	if pattern == "" || pattern[0] != '$' && pattern[0] != '*' && pattern[0] != '>' {
		return false // the subject of every copy begins with "$"
	}
	return subject.Intersects(pattern, Internal+">") || subject.Intersects(pattern, Certificates+">")
}

// CutStream splits the subject of a stored or retained copy into the prefix of its stream and the original subject.
func CutStream(name []byte) (prefix string, original []byte, ok bool) {
	for _, prefix := range [...]string{Messages, Retained} {
		if len(name) > len(prefix) && string(name[:len(prefix)]) == prefix {
			return prefix, name[len(prefix):], true
		}
	}
	return "", nil, false
}

// CutCertificate returns the subject of the birth message that a Sparkplug certificate copies.
func CutCertificate(name []byte) (birth []byte, ok bool) {
	birth, ok = bytes.CutPrefix(name, []byte(Certificates))
	return birth, ok && len(birth) > 0
}

// Originals yields the subjects that a subject is a copy of. A retained certificate has two.
func Originals(name []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		inner := name
		if _, original, ok := CutStream(name); ok {
			if string(original) == Withheld || !yield(original) {
				return
			}
			inner = original
		}
		if birth, ok := CutCertificate(inner); ok {
			yield(birth)
		}
	}
}

// AnyOriginal reports whether a subject is the copy of one for which selects returns true.
func AnyOriginal(name []byte, selects func(original []byte) bool) bool {
	if len(name) == 0 || name[0] != '$' {
		return false
	}
	for original := range Originals(name) {
		if selects(original) {
			return true
		}
	}
	return false
}

// InExchange returns the original subject of a message that a QoS 2 exchange stores, or nil.
func InExchange(name, block []byte) []byte {
	if !header.HasPrefix(name, Held, Outgoing) {
		return nil
	}
	return header.Get(block, SubjectField)
}

// CaptureKind is the token in the reply subject of a message that MQTT sends to a stream which captures it.
const CaptureKind = "CS"

// CaptureIDPrefix begins the message ID that MQTT adds to such a message. A stream remembers that ID, but does not
// store its header. A reader's message with the same headers would otherwise be taken for a duplicate.
const CaptureIDPrefix = "mqtt.capture."

// CaptureChain returns what the reply subjects of such messages have in common if a stream must keep their order: it
// stores none of them after it has refused one. The sender then goes on with another chain. It returns nil for any
// other reply subject.
func CaptureChain(reply []byte) []byte {
	if !AwaitsCapture(reply) {
		return nil
	}
	return reply[:bytes.LastIndexByte(reply, '.')]
}

// AwaitsCapture reports whether a reply subject is that of such a message. Its sender repeats it until it is answered.
func AwaitsCapture(reply []byte) bool {
	rest, isMQTT := bytes.CutPrefix(reply, []byte(Internal+"JSA."))
	_, rest, _ = bytes.Cut(rest, []byte{'.'})
	return isMQTT && header.HasPrefix(rest, CaptureKind+".")
}
