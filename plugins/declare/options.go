package declare

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/option"
)

// The names are those of the JetStream API, whose reference describes them.

var table = option.NewTable(
	definitions("streams", streamTable).Doc("Streams, with their consumers."),
	definitions("buckets", bucketTable).Doc("Key-value buckets."),
	definitions("object_stores", objectStoreTable).Doc("Object stores."),
)

var streamTable = objectTable(
	option.Text("name").Required().Check(checkName),
	option.Blocks("consumers", consumerTable),
	option.TextOrList("subjects"),
	oneOf("retention", "limits", "interest", "workqueue"), oneOf("discard", "old", "new"),
	limit("max_consumers"), limit("max_msgs"), limit("max_msgs_per_subject"),
	size("max_msg_size", math.MaxInt32), duration("max_age"), duration("duplicate_window"),
	oneOf("compression", "none", "s2"), persistMode, number("first_seq", 0),
	option.Block("mirror", sourceTable), option.Blocks("sources", sourceTable),
	option.Block("subject_transform", transformTable), republish,
	option.Block("consumer_limits", option.NewTable(duration("inactive_threshold"), limit("max_ack_pending"))),
	duration("subject_delete_marker_ttl"),
	option.Switch("no_ack"), option.Switch("allow_direct"), option.Switch("mirror_direct"),
	option.Switch("discard_new_per_subject"), option.Switch("deny_delete"), option.Switch("deny_purge"),
	option.Switch("allow_rollup_hdrs"), option.Switch("allow_msg_ttl"), option.Switch("allow_msg_counter"),
	option.Switch("allow_atomic"), option.Switch("allow_batched"), option.Switch("allow_msg_schedules"),
	onlyFalse("sealed", "a sealed stream cannot be created or changed: remove its declaration, or this field"),
	option.Text("template_owner").Check(checkTemplateOwner),
)

var bucketTable = objectTable(
	bucketName, timeToLive, republish, option.Switch("compression"),
	option.Number("history").Check(between(1, 64)), size("max_value_size", math.MaxInt32), duration("limit_marker_ttl"),
	option.Switch("allow_msg_ttl"),
)

var objectStoreTable = objectTable(bucketName, timeToLive, option.Switch("compression"))

var consumerTable = option.NewTable(
	option.Text("name").Alias("durable_name").Required().Check(checkName),
	option.Text("description"), metadata,
	oneOf("deliver_policy", "all", "last", "new", "by_start_sequence", "by_start_time", "last_per_subject"),
	startSequence, startTime,
	oneOf("ack_policy", "none", "all", "explicit", "flow_control"), duration("ack_wait"), limit("max_deliver"),
	option.Custom("backoff", "list of durations", readDurations),
	option.Text("filter_subject"), option.TextOrList("filter_subjects"),
	oneOf("replay_policy", "instant", "original"), number("rate_limit_bps", 0), option.Text("sample_freq"),
	limit("max_ack_pending"), option.Switch("flow_control"), option.Switch("headers_only"),
	number("max_waiting", 0), number("max_batch", 0), duration("max_expires"), size("max_bytes", math.MaxInt),
	option.Text("deliver_subject"), option.Text("deliver_group"), duration("idle_heartbeat"),
	duration("inactive_threshold"), option.Number("num_replicas").Alias("replicas").Check(between(0, maxReplicas)),
	option.Switch("mem_storage"), option.TextOrList("priority_groups"),
	oneOf("priority_policy", "none", "overflow", "pinned_client", "prioritized"), duration("priority_timeout"),
	option.Custom("pause_until", "time", readTime), onlyFalse("direct", ofAnOrigin), onlyFalse("sourcing", ofAnOrigin),
)

var sourceTable = option.NewTable(
	option.Text("name").Required(), startSequence, startTime, option.Text("filter_subject"),
	option.Blocks("subject_transforms", transformTable),
	option.Block("external", option.NewTable(option.Text("api").Required(), option.Text("deliver"))),
	option.Block("consumer", option.NewTable(option.Text("name").Required(), option.Text("deliver_subject"))),
)

var placementTable = option.NewTable(option.Text("cluster"), option.TextOrList("tags"), option.Text("preferred"))

var transformTable = option.NewTable(option.Text("src"), option.Text("dest"))

// Options that several tables have.
var (
	bucketName    = option.Text("name").Alias("bucket").Required().Check(checkBucketName)
	timeToLive    = duration("max_age").Alias("ttl")
	metadata      = option.TextMap("metadata").Check(checkMetadata)
	startSequence = number("opt_start_seq", 0)
	startTime     = option.Custom("opt_start_time", "time", readTime)
	republish     = option.Block("republish",
		option.NewTable(option.Text("src"), option.Text("dest").Required(), option.Switch("headers_only")))
)

var persistMode = oneOf("persist_mode", "default", "async").
	Normal(func(mode string) string { return cmp.Or(mode, "default") })

const (
	maxReplicas = 5
	ofAnOrigin  = "a mirror or a source makes this consumer by itself: remove its declaration"
)

// objectTable adds the options that streams, buckets and object stores share.
func objectTable(rows ...option.Row) *option.Table {
	return option.NewTable(append(rows,
		option.Text("account").Doc("Account of the object; default: $G."),
		option.Text("template").Doc("Name of the account template in each of whose accounts it exists."),
		option.Text("store").Doc("Store that holds it; short for the metadata "+api.StoreKey+"."),
		option.Text("description"), metadata, oneOf("storage", "file", "memory"), size("max_bytes", math.MaxInt64),
		option.Number("num_replicas").Alias("replicas").Check(between(0, maxReplicas)),
		option.Block("placement", placementTable),
	)...)
}

func oneOf(name string, words ...string) *option.Of[string] {
	return option.Text(name).Check(func(n *option.Node, word string) {
		if !slices.Contains(words, word) {
			n.Errorf("%s must be one of %s, got %q", n.Key, strings.Join(words, ", "), word)
		}
	})
}

func number(name string, least int64) *option.Of[int64] {
	return option.Number(name).Check(between(least, math.MaxInt64))
}

// limit returns an option for which -1 means none.
func limit(name string) *option.Of[int64] { return number(name, -1) }

func size(name string, most int64) *option.Of[int64] {
	return option.Size(name).Check(between(-1, most))
}

func between(least, most int64) func(*option.Node, int64) {
	return func(n *option.Node, value int64) {
		switch {
		case value < least:
			n.Errorf("%s must be at least %d, got %d", n.Key, least, value)
		case value > most:
			n.Errorf("%s must be at most %d, got %d", n.Key, most, value)
		}
	}
}

// onlyFalse returns an option that exported definitions have, and that a declaration cannot turn on.
func onlyFalse(name, remedy string) *option.Of[bool] {
	return option.Switch(name).Check(func(n *option.Node, isOn bool) {
		if isOn {
			n.Errorf("%s must be false, since %s", n.Key, remedy)
		}
	})
}

func checkTemplateOwner(n *option.Node, owner string) {
	if owner != "" {
		n.Errorf("there are no stream templates: remove %s", n.Key)
	}
}

func readTime(n *option.Node) time.Time {
	if n.Kind() == option.Time {
		return n.Value.Time.UTC()
	}
	t, err := time.Parse(time.RFC3339Nano, n.Value.Text)
	if err != nil {
		n.Errorf(`%s must be a time such as "2026-01-31T12:00:00Z", got %s`, n.Key, n)
	}
	return t.UTC()
}

func checkName(n *option.Node, name string) {
	if !api.ValidName(name) {
		n.Errorf(`invalid name %q: it must not be empty, or have white space or any of . * > / \`, name)
	}
}

// validBucket matches the names that client libraries accept.
var validBucket = regexp.MustCompile(`^[a-zA-Z0-9_-]+$`)

func checkBucketName(n *option.Node, name string) {
	if !validBucket.MatchString(name) {
		n.Errorf("invalid name %q: use letters, digits, _ and -", name)
	}
}

func checkMetadata(n *option.Node, entries map[string]string) {
	for _, entry := range n.Fields() {
		alone := api.StreamConfig{Metadata: map[string]string{entry.Key: entries[entry.Key]}}
		switch {
		case alone.Migrating():
			entry.Errorf("the server sets the metadata key %q during a migration: export the definition again "+
				"after it, or remove the entry", entry.Key)
		case api.IsServerKey(entry.Key):
			entry.Errorf("the server sets the metadata key %q: remove the entry", entry.Key)
		}
	}
}
