package server

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
)

// sparkplugPrefix starts the subjects of Sparkplug B. It is "spBv1.0/" as a topic.
const sparkplugPrefix = "spBv1//0."

// timestampField is the number of the timestamp in a Sparkplug B payload.
const timestampField = 1

// sparkplugType returns the message type of a subject for GROUP/TYPE/NODE or GROUP/TYPE/NODE/DEVICE, or nil.
func sparkplugType(subject []byte) []byte {
	rest, ok := bytes.CutPrefix(subject, []byte(sparkplugPrefix))
	if !ok {
		return nil
	}
	if n := bytes.Count(rest, []byte{'.'}); n != 2 && n != 3 {
		return nil
	}
	_, rest, _ = bytes.Cut(rest, []byte{'.'})
	name, _, _ := bytes.Cut(rest, []byte{'.'})
	return name
}

// isSparkplug is a quick check whether the delivery of a subject may need special handling.
func isSparkplug(subject []byte) bool {
	return subject[0] == '$' || bytes.HasPrefix(subject, []byte(sparkplugPrefix))
}

func isBirth(subject []byte) bool {
	name := sparkplugType(subject)
	return string(name) == "NBIRTH" || string(name) == "DBIRTH"
}

func isDeath(subject []byte) bool {
	name := sparkplugType(subject)
	return string(name) == "NDEATH" || string(name) == "DDEATH"
}

func isCertificate(subject []byte) bool {
	rest, ok := mqttcopy.CutCertificate(subject)
	return ok && isBirth(rest)
}

// Certificate implements [state.Client].
func (*codec) Certificate(subject []byte) []byte {
	if !isBirth(subject) {
		return nil
	}
	return slices.Concat([]byte(mqttcopy.Certificates), subject)
}

// withTimestamp returns a Sparkplug B payload with the given time as its timestamp. A payload that is not a protocol
// buffer is returned unchanged.
func withTimestamp(payload []byte, now time.Time) []byte {
	stamp := protowire.AppendTag(nil, timestampField, protowire.VarintType)
	stamp = protowire.AppendVarint(stamp, uint64(now.UnixMilli()))
	out, replaced := make([]byte, 0, len(payload)+len(stamp)), false
	for rest := payload; len(rest) > 0; {
		number, kind, n := protowire.ConsumeField(rest)
		switch {
		case n < 0:
			return payload
		case number != timestampField || kind != protowire.VarintType:
			out = append(out, rest[:n]...)
		case !replaced:
			out = append(out, stamp...)
			replaced = true
		}
		rest = rest[n:]
	}
	if !replaced {
		out = append(out, stamp...)
	}
	return out
}
