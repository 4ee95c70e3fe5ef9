package hostservice

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

var errPublicationHeader = errors.New(`invalid header: want "NATS/1.0" without a status, "name: value" lines and an ` +
	"empty line, each ended by CRLF")

// CheckPublication returns an error unless a transform with the patterns in its grant "publish" may send p.
func CheckPublication(granted []string, p *transform.Publication) error {
	err := checkDestination(granted, p.Subject)
	switch {
	case err != nil:
		return err
	case p.QoS > 1:
		return fmt.Errorf("QoS %d: want 0 or 1", p.QoS)
	case len(p.Header) == 0:
		return nil
	case !protocol.ValidHeader(p.Header) || !header.HasPrefix(p.Header, header.VersionLine):
		return errPublicationHeader
	}
	for name, value := range header.Fields(p.Header) {
		switch string(name) {
		case "Nats-Schedule-Source":
			return fmt.Errorf("%w: the header %s would read another message", host.ErrNotGranted, name)
		case "Nats-TTL":
			if (p.QoS > 0 || p.Retain) && !isTimeToLive(string(value)) {
				return fmt.Errorf(`the header %s is %.40q: want at least one second, or "never"`, name, value)
			}
		case "Nats-Schedule-Target":
			if err := checkDestination(granted, value); err != nil {
				return fmt.Errorf("the header %s: %w", name, err)
			}
		}
	}
	return nil
}

// isTimeToLive reports whether a text is a valid value of Nats-TTL, where 0 stands for none.
func isTimeToLive(text string) bool {
	ttl, err := parseTimeToLive(text)
	return strings.EqualFold(text, "never") || err == nil && (ttl == 0 || ttl >= time.Second)
}

func checkDestination(granted []string, name []byte) error {
	err := checkSubject("publish", granted, string(name))
	if err == nil && IsReservedDestination(name) {
		return reservedError(string(name))
	}
	return err
}

// IsReservedDestination reports whether no publication may go to a subject, whatever the grant.
func IsReservedDestination(name []byte) bool {
	return reserved.NoDelegation.Covers(name) || reserved.NoEmit.Covers(name)
}
