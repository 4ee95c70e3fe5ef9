package main

import (
	"cmp"
	"fmt"
)

// A stockRow is one run of the nats command, on new servers.
type stockRow struct {
	name    string
	servers int
	regime  *regime // nil for a row without streams
	// messages is the value of --msgs at full size, for all commands of the row.
	messages int
	// The arguments of nats bench. prepare runs first, and beside meanwhile; both may be empty.
	prepare, beside, measure string
	// transfer, if set, replaces those commands.
	transfer transfer
	// countsBeside takes the rate from the command beside.
	countsBeside bool
	// stream is the one whose leader the command connects to, in a cluster.
	stream     string
	onFollower bool

	store           *stockStore // nil for that of the program
	fill            stockFill   // if set, it replaces prepare
	baselineWithout string      // a fast path to turn off in an earlier release
}

const (
	stockStream, stockBucket = "benchstream", "KV_benchbucket"

	createOne        = "js pub async bench --create"
	putOne, putThree = "kv put", "kv put --replicas 3"
)

// stockRows lists the stock suite, without the upload. Each row has both programs sync before they acknowledge, or
// neither, unless its name ends with "defaults".
func stockRows() []stockRow {
	rows := []stockRow{
		{
			name: "pub to sub", servers: 1, messages: 2_000_000, beside: "sub bench", measure: "pub bench",
			countsBeside: true,
		},
		{
			name: "service request", servers: 1, messages: 10_000, beside: "service serve bench",
			measure: "service request bench",
		},
	}
	for _, r := range []struct {
		*regime
		sync, async int // messages
	}{{always, 2_000, 10_000}, {interval, 10_000, 200_000}} {
		rows = append(rows, publishRows(1, "", r.regime, r.sync, r.async)...)
		rows = append(rows, publishRows(replicas, ", 3 replicas", r.regime, r.sync/2, r.async/2)...)
	}
	rows = append(rows, waitingRows()...)
	rows = append(rows, objectRows()...)
	return append(rows,
		stockRow{
			name: "js consume", servers: 1, regime: interval, messages: 300_000, prepare: createOne,
			measure: "js consume",
		},
		stockRow{
			name: "js consume, 3 replicas", servers: replicas, regime: interval, messages: 100_000,
			prepare: "js pub async bench", measure: "js consume", stream: stockStream,
		},
		stockRow{name: "kv get", servers: 1, regime: interval, messages: 10_000, prepare: putOne, measure: "kv get"},
		stockRow{
			name: "kv get, 3 replicas, at the leader", servers: replicas, regime: interval, messages: 5_000,
			prepare: putThree, measure: "kv get", stream: stockBucket,
		},
		stockRow{
			name: "kv get, 3 replicas, at a follower", servers: replicas, regime: interval, messages: 5_000,
			prepare: putThree, measure: "kv get", stream: stockBucket, onFollower: true,
		},
	)
}

// publishRows publish with and without waiting for each acknowledgement.
func publishRows(servers int, suffix string, r *regime, sync, async int) []stockRow {
	row := func(command string, messages int) stockRow {
		return stockRow{
			name: command + suffix + r.name, servers: servers, regime: r, messages: messages,
			measure: command + " bench", stream: stockStream,
		}
	}
	return []stockRow{row("js pub sync", sync), row("js pub async", async)}
}

// waitingRows have several publishers on three replicas, each of which waits for every acknowledgement.
func waitingRows() (rows []stockRow) {
	for _, r := range []*regime{always, interval, durable} {
		for _, load := range []struct{ clients, messages int }{{4, 3_200}, {16, 6_400}, {64, 12_800}} {
			rows = append(rows, stockRow{
				name:    fmt.Sprintf("%d waiting publishers, 3 replicas%s", load.clients, cmp.Or(r.name, ", defaults")),
				servers: replicas, regime: r, messages: load.messages, stream: stockStream,
				measure: fmt.Sprintf("js pub sync bench --clients %d", load.clients),
			})
		}
	}
	return rows
}
