package differential

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

var intended = newDifferenceTable(intendedDifferences...)

// intendedDifferences lists every difference from nats-server that Trellis has on purpose. An entry must be harmless or
// better for clients, and as narrow as possible. A fault is fixed, never listed here.
var intendedDifferences = []knownDifference{
	// Requests and accounts.
	{
		operation: "invalid request", path: "body.error.description", when: bothNameGoTypes,
		reason: "The text of a JSON error names the server's own Go types. The error codes are the same.",
	},
	{
		operation: "account info", path: "body.consumers", when: trellisIsLower,
		reason: "nats-server counts the hidden consumers of mirrors and sources here, also for a while after the " +
			"copy is deleted. Trellis counts the consumers that the lists show.",
	},
	{
		avoidedBy: "sendInvalidRequest",
		reason:    "Trellis takes a body of white space as empty, which is what a shell user's trailing newline means.",
	},

	// Streams.
	{
		operation: "stream update", path: "body.error.description", when: sameWords,
		reason: "nats-server names the consumers that a limit would violate in random order. Trellis sorts them.",
	},
	{
		operation: "stream .*|invalid request", when: neverWritten,
		path:   `body(\.streams\.\d+)?\.state\.(num_)?deleted`,
		reason: "After a restart nats-server reports message 0 as deleted from a stream that never had a message.",
	},
	{
		operation: "stream (create|update)", path: `body\.(mirror|sources\.\d+)\.(filter_subject|lag|seq)`,
		reason: "Both servers respond while the copy is starting; nats-server fills in a mirror's filter only then. " +
			"The stream lists that follow are compared in full.",
	},
	{
		operation: "count of unasked message", path: `\$JS.EVENT.ADVISORY.(STREAM|CONSUMER).DELETED.*`,
		when:   trellisIsHigher,
		reason: "nats-server sometimes loses the advisories of a stream that is being deleted.",
	},
	{
		avoidedBy: "purgeStream, deleteConsumer",
		reason: "After a purge of a file stream that never had a message, nats-server does not find the first " +
			"message by its subject.",
	},
	{
		avoidedBy: "batchMessage",
		reason:    "When a message of a batch has two faults, the servers may name different ones.",
	},
	{
		avoidedBy: "batchLimitsDiffer",
		reason: "With \"discard: new\", nats-server counts bytes and replaced messages in a batch otherwise than for " +
			"single messages. Trellis has one rule for both.",
	},
	{
		avoidedBy: "sendBatch",
		reason: "In a batch that has passed an import, nats-server counts the header Nats-Request-Info towards " +
			"max_msg_size, although it is not stored. Trellis does not.",
	},
	{
		avoidedBy: "publishFastBatch",
		reason: "nats-server refuses a wrong Nats-Expected-Last-Msg-Id in a fast batch with a plain publish error. " +
			"Trellis sends the batch error that clients get for every other refusal.",
	},
	{
		operation: "message get in a sealed stream", path: "body.(error|message)", when: trellisHasMessage,
		reason: "Nothing leaves a sealed stream in Trellis. nats-server still removes messages when their TTL ends.",
	},
	{
		avoidedBy: "sealable",
		reason: "Likewise, nats-server removes acknowledged messages from a sealed work queue or interest stream, and " +
			"after a restart allows purges again in a sealed stream with delete markers.",
	},
	{
		operation: "count of unasked message", path: `\$JS.EVENT.ADVISORY.(STREAM|CONSUMER).CREATED.*`,
		when:   func(d difference) bool { return d.state.restarts > 0 && trellisIsLower(d) },
		reason: "nats-server announces recovered streams as created, and an early client sometimes sees that.",
	},
	{
		avoidedBy: "rollsUpAtLimit",
		reason: "nats-server applies a stream's limits before a rollup, and so discards old messages for which there " +
			"is room after it. Trellis rolls up first.",
	},
	{
		avoidedBy: "createConsumer",
		reason: "A restart ends consumers with mem_storage. Trellis removes the messages that only they had interest " +
			"in; nats-server keeps them if no other consumer is left.",
	},
	{
		avoidedBy: "messageID",
		reason: "At a restart nats-server forgets the ids of removed messages, and at once those of messages without " +
			"interest. Trellis detects their duplicates for the whole window.",
	},
	{
		avoidedBy: "changeSetting",
		reason: "nats-server lets delete markers switch on TTLs in a counter stream, and then refuses every update " +
			"of it because counters cannot have TTLs. Trellis refuses the markers.",
	},
	{
		avoidedBy: "sealable",
		reason: "Sealing sets \"discard: new\", which streams with counters or schedules may not have, so nats-server " +
			"loses such a stream at the next start. Trellis serves it.",
	},
	{
		avoidedBy: "link",
		reason: "In rare cases a mirror with two subject transforms does not get its first message in nats-server. " +
			"The cause is not known.",
	},
	{
		avoidedBy: "withWholeBacklog",
		reason: "If a stream no longer has sequence 1, nats-server starts a new source without opt_start_seq at the " +
			"time of the stream's last message, and skips the older ones. Trellis copies them, as for any stream.",
	},
	{
		avoidedBy: "limitsAckPending",
		reason: "nats-server applies consumer_limits.max_ack_pending to consumers without acknowledgements and then " +
			"refuses them: it cannot copy such a stream, and loses such consumers at a restart. Trellis serves both.",
	},
	{
		operation: "stream (list|info)", path: `body(\.streams\.\d+)?\.state\.(first|last)_seq`, when: emptyFilteredMirror,
		reason: "A mirror that has no message steps over filtered ones at different moments in the two servers.",
	},
	{
		operation: "fast batch", path: `.*`, when: extraFlowAckBeforeResult,
		reason: "If the last message of a fast batch is a duplicate, nats-server acknowledges it before it sends the " +
			"result. Trellis sends only the result, as for any other last message.",
	},
	{
		avoidedBy: "getDirect",
		reason:    "nats-server finds nothing for multi_last if up_to_seq is beyond the end. Trellis finds all.",
	},

	// Consumers.
	{
		operation: "consumer .*|invalid request",
		path:      `.*ack_floor\.(stream|consumer)_seq`, when: trellisIsHigher,
		reason: "The floor of Trellis is always right below the lowest unacknowledged message. nats-server moves it " +
			"there only with the next acknowledgement.",
	},
	{
		operation: "consumer .*|invalid request",
		path:      `.*(delivered|ack_floor)\.stream_seq`, when: noWantedMessageBetween,
		reason: "The servers step over removed and filtered messages at different moments. No message for the " +
			"consumer lies between the two positions.",
	},
	{
		operation: "consumer reset", path: "body.reset_seq", when: resetsSkipNothing,
		reason: "A reset without a sequence starts after the floor; see the previous entry.",
	},
	{
		operation: "consumer list", path: `.*ack_floor\.consumer_seq`, when: referenceFloorPassesPending,
		reason: "A purge by subject makes nats-server raise the floor's delivery number above pending deliveries.",
	},
	{
		operation: "consumer list", path: `.*num_(ack_pending|redelivered)`, when: referenceKeepsRemoved,
		reason: "After some purges and rollups nats-server keeps removed messages pending until their ack wait ends.",
	},
	{
		operation: "consumer .*|invalid request", path: `.*num_pending`, when: referenceMiscounts,
		reason: "The count of nats-server drifts, for instance after a purge of one message. That of Trellis is the " +
			"number of stored messages that the consumer has yet to deliver.",
	},
	{
		operation: "consumer .*|invalid request",
		path:      `.*(delivered|ack_floor)\.last_active`, when: onlyReferenceHasIt,
		reason: "nats-server also counts the removal of a pending message as an acknowledgement, and a progress " +
			"report as a delivery. Trellis shows the times of real ones.",
	},
	{
		operation: "count of unasked message", path: `\$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.*`,
		when: terminatedByClient,
		reason: "nats-server announces every +TERM with the numbers of its subject. Trellis announces those that end " +
			"a pending delivery, with the true number of deliveries, so that no message is reported twice.",
	},
	{
		operation: "count of unasked message", path: `\$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.*`,
		when: noFewerButForDeliveries,
		reason: "When a pending message is removed, nats-server reports one redelivery too few, and nothing after a " +
			"purge by subject.",
	},
	{
		avoidedBy: "refreshConsumers",
		reason:    "nats-server answers the first update of a consumer after a restart with its state at the start.",
	},
	{
		avoidedBy: "acknowledge",
		reason: "A purge or rollup makes nats-server forget which other messages were rejected with -NAK, so they " +
			"wait for the ack wait. Trellis redelivers them at once.",
	},
	{
		avoidedBy: "acknowledge",
		reason:    "Trellis gives a message up when its last delivery is rejected, nats-server only at the next pull.",
	},
	{
		avoidedBy: "consume",
		reason: "With the ack policy \"all\", nats-server takes the removal of a pending message as an " +
			"acknowledgement of all before it, which are then never redelivered. Trellis keeps them pending.",
	},
	{
		avoidedBy: "consume",
		reason: "On a busy machine, nats-server sometimes sends only the first message of a pull that passed a service " +
			"import. Trellis sends all.",
	},
	{
		avoidedBy: "watch",
		reason: "nats-server forgets the selection of \"last_per_subject\" at a restart, and counts only one later " +
			"message of each subject as pending. Trellis keeps the selection and counts what it will deliver.",
	},
	{
		avoidedBy: "createConsumer",
		reason: "A consumer that is made durable by an update gets an inactivity limit of 5 s from nats-server, and " +
			"is then deleted. In Trellis it has none, like any durable.",
	},
	{
		operation: "consumer list", path: `body.consumers.\d+.(name|config.(name|durable_name|deliver_subject))`,
		when:   bothOfACopy,
		reason: "The consumer of a mirror or source has a name made from a hash, and a random subject.",
	},
	{
		avoidedBy: "unsafeRefilter",
		reason: "A wider filter does not bring back messages that a consumer has stepped over. nats-server also steps " +
			"over some at a purge, and forgets at a restart which it had. In Trellis only requests move it.",
	},
	{
		avoidedBy: "unsafeRefilter",
		reason: "After an update removes all filters, nats-server no longer signals new messages to the consumer, and " +
			"an interest stream drops them. Trellis delivers them.",
	},
	{
		avoidedBy: "unsafeRefilter",
		reason: "When a new filter excludes a pending message, nats-server no longer notices its removal and keeps it " +
			"pending. Trellis does notice, and on an interest stream releases the message at once.",
	},
	{
		avoidedBy: "deliverToASchedule",
		reason: "A schedule goes on firing after another one has delivered to its subject, as in nats-server 2.15.3. " +
			"In 2.15.4 it ends.",
	},

	// Zero and extreme times.
	{
		avoidedBy: "withTimesInRange",
		reason: "In nats-server a time before 1677 or after 2262 overflows, so that a search from the year 9999 finds " +
			"all messages. Trellis must answer as nats-server does for an equivalent time.",
	},
	{
		operation: "opt_start_time = .*|stream create", path: `.*\.opt_start_time`, when: wasOutOfRange,
		reason: "Each server shows the time that it was given; see the previous entry.",
	},
	{
		avoidedBy: "inOverdueSchedule",
		reason: "nats-server takes a schedule at the zero time for none, and other times before 1677 overflow. " +
			"Trellis fires at once, as for any time that has passed.",
	},
	{
		operation: `Nats-(Schedule-)?TTL = (9223372037|9223372036854775807)`, path: `body\.(error|seq)`,
		reason: "nats-server accepts a TTL of more than 292 years if it is given in seconds, and lets it overflow. " +
			"Trellis refuses it, as both do if it has a unit.",
	},
	{
		avoidedBy: "timeFields",
		reason:    "nats-server does not redeliver after a nak with the most negative delay. Trellis does at once.",
	},
	{
		operation: `consumer_limits.inactive_threshold = -\d+`, path: `body.config.inactive_threshold`,
		when: onlyReferenceHasIt,
		reason: "A negative limit is none in both servers. nats-server copies it into each consumer's configuration, " +
			"where a pedantic update would refuse it.",
	},
	{
		operation: "pause_until = 0001-.*", path: `body.config.pause_until`, when: onlyReferenceHasIt,
		reason: "The zero time is no pause in both servers. Trellis leaves it out of the configuration.",
	},

	// MQTT.
	{
		avoidedBy: "TestSourceOfRetainedMQTTMessagesGetsTheClearingRecord",
		reason: "nats-server deletes the record that clears a retained message at once, so a source may miss it. " +
			"Trellis keeps it for a minute.",
	},
	{
		operation: "mqtt NATS message with retain true", path: `header\.Nmqtt-Retain.*`,
		reason: "Trellis marks a retained PUBLISH with a header. Transforms read it, and the MQTT 5 option Retain As " +
			"Published needs it on every server.",
	},
	{
		avoidedBy: "retainable",
		reason: "nats-server sends retained messages of \"$\" topics to filters that start with a wildcard, which " +
			"MQTT forbids. Trellis does not.",
	},
	{
		avoidedBy: "matchesParent",
		reason: "After an UNSUBSCRIBE of \"a/#\", nats-server still delivers QoS 0 messages on the topic \"a\". " +
			"Trellis delivers nothing.",
	},
	{
		avoidedBy: "resubscribeQoS",
		reason: "When a SUBSCRIBE changes a filter between QoS 1 and 2, nats-server keeps the old QoS until the client " +
			"reconnects. Trellis applies the new one at once.",
	},
}

// beside returns both servers' values of a field of the object that is some levels above the differing field.
func (d difference) beside(levels int, path ...string) pair[any] {
	tokens := strings.Split(d.path, ".")
	path = append(tokens[:len(tokens)-levels], path...)
	return both(d.responses, func(response any) any { return field(response, path...) })
}

func trellisIsLower(d difference) bool { return number(d.trellis) < number(d.reference) }

func trellisIsHigher(d difference) bool { return number(d.trellis) > number(d.reference) }

func onlyReferenceHasIt(d difference) bool { return d.trellis == missing }

func wasOutOfRange(d difference) bool {
	return outOfRange.MatchString(fmt.Sprint(`start_time":"`, d.trellis))
}

func bothNameGoTypes(d difference) bool {
	const text = "invalid JSON: json: cannot unmarshal "
	return strings.HasPrefix(fmt.Sprint(d.trellis), text) && strings.HasPrefix(fmt.Sprint(d.reference), text)
}

func sameWords(d difference) bool {
	words := both(d.pair, func(text any) []string {
		return slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(fmt.Sprint(text), ",", "")))
	})
	return slices.Equal(words.trellis, words.reference)
}

func trellisHasMessage(d difference) bool {
	return field(d.responses.trellis, "body", "message") != missing
}

var copyName = regexp.MustCompile(`^(JS_(MIRROR|SRC)_|\$JS\.[MS]\.)`)

func bothOfACopy(d difference) bool {
	return copyName.MatchString(fmt.Sprint(d.trellis)) && copyName.MatchString(fmt.Sprint(d.reference))
}

func neverWritten(d difference) bool { return number(d.beside(1, "last_seq").reference) == 0 }

func emptyFilteredMirror(d difference) bool {
	infos := d.beside(2)
	mirror := field(infos.trellis, "config", "mirror")
	filtered := field(mirror, "filter_subject") != missing || field(mirror, "subject_transforms") != missing
	return filtered && number(infos.trellis, "state", "messages")+number(infos.reference, "state", "messages") == 0
}

func extraFlowAckBeforeResult(d difference) bool {
	ours, theirs := list(d.responses.trellis), list(d.responses.reference)
	return len(ours) == 1 && len(theirs) == 2 && field(theirs[0], "body", "type") == "ack" &&
		field(ours[0], "body", "count") != missing && encode(ours[0]) == encode(theirs[1])
}

func terminatedByClient(d difference) bool {
	return !strings.Contains(d.path, "Unacknowledged message was deleted")
}

var deliveriesField = regexp.MustCompile(`"deliveries":\d+`)

func noFewerButForDeliveries(d difference) bool {
	totals := both(d.responses, func(counts any) (total uint64) {
		for text, n := range counts.(object) {
			if deliveriesField.ReplaceAllString(text, "") == deliveriesField.ReplaceAllString(d.path, "") {
				total += number(n)
			}
		}
		return total
	})
	return totals.trellis >= totals.reference
}

// wanted counts the stored messages above one sequence and up to another that match the filters of a consumer. For one
// of last values it leaves out those that are superseded.
func (d difference) wanted(info any, above, upTo uint64) (count uint64) {
	filters := filtersOf(field(info, "config"))
	s := d.state.streams[fmt.Sprint(field(info, "stream_name"))]
	if s == nil {
		return 0
	}
	lastValues := field(info, "config", "deliver_policy") == "last_per_subject"
	last := make(map[string]uint64)
	for seq, m := range s.messages {
		last[m.Subject] = max(last[m.Subject], seq)
	}
	for seq, m := range s.messages {
		superseded := lastValues && seq < last[m.Subject]
		if m.matches(filters) && seq > above && seq <= upTo && !superseded {
			count++
		}
	}
	return count
}

func noWantedMessageBetween(d difference) bool {
	ours, theirs := number(d.trellis), number(d.reference)
	return d.wanted(d.beside(2).trellis, min(ours, theirs), max(ours, theirs)) == 0
}

func resetsSkipNothing(d difference) bool {
	ours, theirs := number(d.trellis), number(d.reference)
	return min(ours, theirs) > 0 && d.wanted(d.beside(1).trellis, min(ours, theirs)-1, max(ours, theirs)-1) == 0
}

// corrupts notes for agreeOnConsumers that nats-server's counts of a consumer are wrong. It returns true.
func (d difference) corrupts(info any) bool {
	d.state.corrupted[fmt.Sprint(field(info, "stream_name"), ".", field(info, "name"))] = true
	return true
}

func referenceFloorPassesPending(d difference) bool {
	infos := d.beside(2)
	floors := both(infos, func(info any) uint64 { return number(info, "ack_floor", "stream_seq") })
	pending := number(infos.reference, "num_ack_pending")
	return pending > 0 && floors.reference <= floors.trellis && d.corrupts(infos.trellis)
}

func referenceKeepsRemoved(d difference) bool {
	info := d.beside(1).trellis
	s := d.state.streams[fmt.Sprint(field(info, "stream_name"))]
	return s != nil && s.Config.Retention == "limits" && trellisIsLower(d) &&
		number(d.reference)-number(d.trellis) <= s.removed && d.corrupts(info)
}

func referenceMiscounts(d difference) bool {
	infos := d.beside(1)
	if d.trellis == missing || d.reference == missing {
		return false
	}
	due := both(infos, func(info any) uint64 {
		return d.wanted(info, number(info, "delivered", "stream_seq"), math.MaxUint64)
	})
	return due.trellis == due.reference && number(d.trellis) == due.trellis && d.corrupts(infos.trellis)
}
