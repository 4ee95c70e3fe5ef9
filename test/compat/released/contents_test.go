//go:build integration

package released

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/server"
)

// contents is everything that clients can read from a server, as flat pairs such as
// "shop/ORDERS/state/last_seq": "60". Keys that end in "/all" list the streams, consumers or sequences that exist, so
// something that comes back from a deletion is noticed, while a field that a later version adds is not a difference.
type contents map[string]string

func readContents(t *testing.T, s *server.Server) contents {
	t.Helper()
	all := make(contents)
	for _, user := range []string{"shop", "bank"} {
		c := connect(t, s, user)
		names, _ := c.api("STREAM.NAMES", "")["streams"].([]any)
		names = slices.DeleteFunc(names, func(name any) bool { return name == dueStream })
		all[user+"/all"] = fmt.Sprint(names)
		for _, name := range names {
			all.addStream(c, fmt.Sprint(user, "/", name), name.(string))
		}
		c.nc.Close()
	}
	return all
}

func (all contents) addStream(c *client, key, name string) {
	info := c.api("STREAM.INFO."+name, `{"deleted_details":true,"subjects_filter":">"}`)
	all.addFields(key, info, "config", "created", "state")
	// Mirrors and sources add temporary consumers to their upstream.
	delete(all, key+"/state/consumer_count")

	stream := c.stream(name)
	var sequences []uint64
	for sequence := uint64(1); sequence <= stream.CachedInfo().State.LastSeq; sequence++ {
		msg, err := stream.GetMsg(c.t.Context(), sequence)
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			continue
		}
		check(c.t, err)
		sequences = append(sequences, sequence)
		for _, added := range []string{"Nats-Stream", "Nats-Subject", "Nats-Sequence", "Nats-Time-Stamp"} {
			msg.Header.Del(added) // by a direct get
		}
		all[fmt.Sprint(key, "/messages/", sequence)] = fmt.Sprintf("%s %s %v %d bytes, CRC %08x", msg.Subject,
			msg.Time.UTC().Format(time.RFC3339Nano), msg.Header, len(msg.Data), crc32.ChecksumIEEE(msg.Data))
	}
	all[key+"/messages/all"] = fmt.Sprint(sequences)

	var durables []string
	consumers, _ := c.api("CONSUMER.LIST."+name, "")["consumers"].([]any)
	for _, listed := range consumers {
		consumer := listed.(map[string]any)
		if durable, ok := consumer["config"].(map[string]any)["durable_name"].(string); ok {
			durables = append(durables, durable)
			all.addFields(key+"/consumers/"+durable, consumer,
				"config", "created", "delivered", "ack_floor", "num_ack_pending", "num_redelivered", "num_pending")
		}
	}
	all[key+"/consumers/all"] = fmt.Sprint(slices.Sorted(slices.Values(durables)))
}

// unstored are fields that describe the running server.
var unstored = []string{"last_active", "_nats.ver", "_nats.level"}

func (all contents) addFields(key string, object map[string]any, fields ...string) {
	for _, field := range fields {
		if nested, ok := object[field].(map[string]any); ok {
			all.addFields(key+"/"+field, nested, slices.Collect(maps.Keys(nested))...)
		} else if !slices.Contains(unstored, field) {
			all[key+"/"+field] = fmt.Sprint(object[field])
		}
	}
}

// requireIn fails the test unless every pair is also in got.
func (all contents) requireIn(t *testing.T, got contents) {
	t.Helper()
	if len(all) == 0 {
		t.Fatal("no contents were recorded")
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if got[key] != all[key] {
			t.Errorf("%s is %q, want %q", key, got[key], all[key])
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}
