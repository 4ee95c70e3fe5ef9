package jetstream

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
)

// deniedSubjects are the patterns of the stored subjects that deny lists keep from the requester of a snapshot.
type deniedSubjects []string

// checkMessage takes the subject of a message, and those of the messages inside it. It finds what the stream's index
// cannot: MQTT's copies, and the messages that arrive before the snapshot is taken.
func (denied deniedSubjects) checkMessage(name []byte, inside [][]byte) error {
	denies := func(name []byte) bool {
		return slices.ContainsFunc(denied, func(pattern string) bool { return subject.Matches(pattern, name) })
	}
	if denies(name) || mqttcopy.AnyOriginal(name, denies) || slices.ContainsFunc(inside, denies) {
		return errDeniedSnapshot
	}
	return nil
}

var errDeniedSnapshot = refuseSnapshot("it would have messages that a subscribe deny list or deny_exports keeps " +
	"from this user; take it as a user without that list, or use `trellis store backup`")
