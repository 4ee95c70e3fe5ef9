package mqttcopy

import (
	"bytes"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
)

// Every JetStream domain stores a copy of a message, and has a consumer of its own for a shared subscription. To let
// only one of them deliver it:
//
//   - A server with a member advertises that, by a queue subscription to the filter below [Shares]. The name of the
//     queue is an offer: the consumer's name and its domain. Nothing is published there.
//   - The first Trellis server that sees the copy picks one offer for each consumer name, and adds it as [ShareField].
//   - Each domain notes its own name in [DomainField], and skips a copy that is assigned to another.
//
// A copy that lacks either field is delivered.
const (
	Shares        = "$MQTT.shared."
	ShareConsumer = "$MQTT_share_" // begins the name of a shared subscription's consumer

	ShareField  = "Nmqtt-Share"
	DomainField = "Nmqtt-Domain"
)

// Offer returns the name of the queue that advertises a consumer in a domain, which may be empty.
func Offer(consumer, domain string) string { return consumer + "." + domain }

// CutOffer reverses Offer.
func CutOffer(queue string) (consumer, domain string, ok bool) {
	consumer, domain, ok = strings.Cut(queue, ".")
	return consumer, domain, ok && strings.HasPrefix(consumer, ShareConsumer)
}

// AssignedDomain returns the domain that delivers a copy to the members behind a consumer name, if one was picked.
func AssignedDomain(block []byte, consumer string) (domain []byte, ok bool) {
	for name, value := range header.Fields(block) {
		assigned, domain, _ := bytes.Cut(value, []byte{'.'})
		if string(name) == ShareField && string(assigned) == consumer {
			return domain, true
		}
	}
	return nil, false
}

// ServedElsewhere reports whether a consumer must skip a stored copy, because that of another domain delivers it.
func ServedElsewhere(block []byte, consumer string) bool {
	own, known := header.Lookup(block, DomainField)
	if !known {
		return false
	}
	domain, assigned := AssignedDomain(block, consumer)
	return assigned && !bytes.Equal(domain, own)
}
