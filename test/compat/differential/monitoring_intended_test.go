package differential

import (
	"fmt"
	"slices"
	"strings"
)

// monitoringDifferences are the intended differences in monitoring documents, system events and auth callout requests.
// An operation is the setting of the test, a space, and the query or event.
var monitoringDifferences = newDifferenceTable(
	// Fields that Trellis adds.
	knownDifference{
		operation: ".*", path: `(.*\.)?(ssl_required|ssl_timeout|auth_required|pending_size|stats_time)`,
		when:   onlyInTrellis,
		reason: "Older tools need these fields of earlier versions.",
	},
	knownDifference{
		operation: ".*", path: `.*\.(budget\.\w+|stream_detail\.\*\.(store|driver))|remotes\.\*\.\w+`,
		when:   onlyInTrellis,
		reason: "Budgets, stores and the state of remotes are features of Trellis.",
	},
	knownDifference{
		operation: ".*(/varz|VARZ)", path: `(data\.)?mqtt\.(ack_wait|max_ack_pending)`, when: onlyInTrellis,
		reason: "Trellis shows the effective value of an option that is not set.",
	},
	knownDifference{
		operation: "cluster /varz", path: `ws_connect_urls\.\*`, when: onlyInTrellis,
		reason: "Trellis also lists its own WebSocket address when no other server has one.",
	},
	knownDifference{
		operation: "cluster /(routez|gatewayz).*", path: `.*\.subscriptions_list_detail\.\*\.(account|qgroup)`,
		when: onlyInTrellis,
		reason: "Trellis names the account of each subscription, and its servers take API requests in a queue " +
			"group.",
	},
	knownDifference{
		operation: "cluster .*", path: `(.*\.)?config\.compress_ok`, when: onlyInTrellis,
		reason: "nats-server sets this only if both storage limits are configured. It compresses in any case.",
	},
	knownDifference{
		operation: ".*/connz.state=closed.*", path: `connections\.\*\.name_tag`, when: trellisAlsoHas(`"$G"`),
		reason: "A closed connection keeps its account. That of a refused one is the default account.",
	},
	knownDifference{
		operation: "callout .* MQTT .*", path: `connect_opts\.name`, when: onlyInTrellis,
		reason: "The client ID is the name of an MQTT connection for every authenticator. client_info has it in both.",
	},

	// Other values.
	knownDifference{
		operation: ".*(/varz|VARZ)", path: `(data\.)?key_algorithms\.\*`, when: trellisAlsoHas(`"ed25519"`),
		reason: "The server's own key is an Ed25519 key under a post-quantum operator too.",
	},
	knownDifference{
		operation: ".*", path: `(.*\.)?config\.(sync_always|sync_interval)`,
		reason: "Trellis syncs a message before it acknowledges it.",
	},
	knownDifference{
		operation: ".*", path: `(.*\.)?limits\.default_max_consumers`,
		reason: "The number of consumers is unlimited by default.",
	},
	knownDifference{
		operation: ".*(/connz|/leafz).*", path: `.*\.subscriptions_list(_detail)?\.\*(\.subject)?`,
		when:   trellisLacksOnly(`"$SYS.REQ.USER.INFO"`),
		reason: "Only a client's own server answers this request, so a leaf node does not announce it.",
	},
	knownDifference{
		operation: ".*(/accountz.*|INFO)", path: `.*\.imports\.\*\.(subject|local_subject|to)`,
		when:   trellisLacksOnly(`"$JS.API.>"`),
		reason: "JetStream subscribes in each account, and is no import from the system account.",
	},
	knownDifference{
		operation: "callout accounts .*", path: `event\.issuer_key`,
		reason: "Trellis names the key that signed the issued user, where nats-server repeats the account's name.",
	},

	knownDifference{
		operation: ".*DISCONNECT spoke", path: "reason",
		when:   func(d difference) bool { return strings.Contains(fmt.Sprint(d.pair), " Error") },
		reason: "Either server sees a reset, and no orderly close, if the spoke stops with unread input.",
	},

	// Fields that Trellis lacks.
	knownDifference{
		operation: "operator (/connz.state=closed.*|.*AUTH.ERR refused)", path: `(connections\.\*|client)\.jwt`,
		reason: "Trellis does not show the JWT of a refused login. It is unverified, and may be a bearer token.",
	},
	knownDifference{
		operation: ".*(/ipqueuesz|IPQUEUESZ)", path: `(data)?|(data\.)?[^.]+\.(pending|in_progress)`,
		reason: "The internal queues are each server's own, and are listed only while they hold something.",
	},
	knownDifference{
		operation: ".*PROFILEZ.*", path: `data\.error`, when: trellisLacksOnly(`""`),
		reason: "An empty error is left out.",
	},
	knownDifference{
		operation: "operator CLAIMS.*", path: `server\.(seq|flags)`, when: onlyInReference,
		reason: "The resolver answers apart from the numbered messages of the system service, from which servers " +
			"learn each other's capabilities.",
	},
	knownDifference{
		operation: "cluster .*", path: `.*\.snapshot\.last_(time|duration)`,
		reason: "The meta group takes no snapshots, and has a duration of 0. nats-server has both after its first.",
	},
	knownDifference{
		operation: "cluster /raftz.*", when: onlyInReference,
		path: `.*\.(ever_had_leader|leader_since|voted_for|pindex|pterm|ipq_\w+_len|last_replicated_index|wal\.\w+)`,
		reason: "These are internals of nats-server's Raft: its queues, its write-ahead log and its election " +
			"state. Stream info has leader_since and the lag of each replica.",
	},

	// What leaders and followers report of a stream or consumer in /jsz.
	knownDifference{
		operation: "(leader|follower) stream .*", path: `store|driver`, when: onlyInTrellis,
		reason: "Stores are a feature of Trellis.",
	},
	knownDifference{
		operation: "(leader|follower) consumer .*", path: `ack_floor\.stream_seq`,
		when:   func(d difference) bool { return d.reference == "0" },
		reason: "The ack floor stands right below the lowest unacknowledged message, also before the first ack.",
	},
	knownDifference{
		operation: `(leader|follower) consumer \w+\.once`, path: `ack_floor\.\w+_seq`,
		reason: "The ack floor passes a message that has used up its deliveries.",
	},
	knownDifference{
		operation: `follower consumer \w+\.once`, path: `num_redelivered`,
		when:   func(d difference) bool { return d.trellis == "0" },
		reason: "With max_deliver 1, nothing is redelivered. In nats-server only the leader reports that.",
	},
	knownDifference{
		operation: "follower .*", path: `cluster\.replicas\.\*\.name`,
		when: func(d difference) bool { return d.trellis == "<other> <self>" && d.reference == "<leader> <other>" },
		reason: "Every server lists the followers, as stream info does. A follower of nats-server lists the leader " +
			"a second time, and leaves itself out.",
	},
	knownDifference{
		operation: "follower consumer .*", path: `push_bound`, when: onlyInReference,
		reason: "Only the leader watches the subscribers. A follower of nats-server says true even without one.",
	},

	// Fields that depend on the request.
	knownDifference{
		operation: "cluster /jsz.*", path: `streams_leader|consumers_leader`, when: onlyInTrellis,
		reason: "nats-server counts what it leads only with raft=1.",
	},
)

func onlyInTrellis(d difference) bool   { return d.reference == missing }
func onlyInReference(d difference) bool { return d.trellis == missing }

// valuesWithout returns the values of a field of a fieldSet, without one.
func valuesWithout(values any, value string) []string {
	return slices.DeleteFunc(strings.Fields(values.(string)), func(v string) bool { return v == value || v == missing })
}

// trellisLacksOnly matches if nats-server has the values of Trellis and the given one.
func trellisLacksOnly(value string) func(difference) bool {
	return func(d difference) bool {
		return slices.Equal(valuesWithout(d.trellis, ""), valuesWithout(d.reference, value))
	}
}

// trellisAlsoHas matches if Trellis has the values of nats-server and the given one.
func trellisAlsoHas(value string) func(difference) bool {
	return func(d difference) bool {
		return slices.Equal(valuesWithout(d.trellis, value), valuesWithout(d.reference, ""))
	}
}
