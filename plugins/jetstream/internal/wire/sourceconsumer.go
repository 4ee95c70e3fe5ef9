package wire

import "strings"

// SourceMetadataPrefix precedes "stream", "acc" and "domain" in the metadata of a source's consumer.
const SourceMetadataPrefix = "_nats.src."

// MirrorMetadataPrefix is the same for a mirror's consumer.
const MirrorMetadataPrefix = "_nats.mirror."

// NATSSourceConsumer returns nats-server's name for the consumer through which a stream copies an upstream. source
// tells several sources of one upstream apart, and is empty if there is only one.
func NATSSourceConsumer(stream, account, domain, source string) string {
	id := HashName(strings.TrimSuffix(stream+" "+account+" "+domain, " "))
	if source != "" {
		id += " " + source
	}
	return "JS_SRC_" + HashName(id)
}

// RosterOffset names the source offset that holds the version of a stream's recorded consumers. No stream has a dot in
// its name.
const RosterOffset = ".consumers"

// SchedulesCheckedOffset names the source offset that says that a stream holds no copy of a schedule that has ended.
const SchedulesCheckedOffset = ".schedules"
