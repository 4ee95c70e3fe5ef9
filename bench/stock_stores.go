package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A stockStore is where a row keeps its stream, whatever the program has.
type stockStore struct {
	name      string
	storage   string        // as in program
	roundTrip time.Duration // to PostgreSQL
}

var stockStores = []stockStore{
	{name: "files"},
	{name: "SQLite", storage: "sqlite"},
	{name: "near PostgreSQL", storage: postgresStorage},
	{name: "PostgreSQL at 2 ms", storage: postgresStorage, roundTrip: databaseRoundTrip},
}

const (
	// keysPerGet makes about 95 % of the random gets miss the server's cache.
	keysPerGet = 10
	// filteredSubjects is how many subjects the stream of the filtered consumer has, in turn.
	filteredSubjects = 20
)

// storeRows lists the workloads by which to choose a store, on each of them.
func storeRows() (rows []stockRow) {
	for _, store := range stockStores {
		gets := stockRow{
			name: "uncached gets, 16 clients", messages: 4_800, measure: "kv get --clients 16", fill: fillKeys,
		}
		one := stockRow{name: "1 waiting publisher", messages: 2_000, measure: "js pub sync bench"}
		if store.roundTrip > 0 {
			gets.baselineWithout = "inline-direct-get" // with it, gets of release 0.8 fail
			one.messages = 400
		}
		for _, r := range []stockRow{
			gets,
			{name: "consumer", messages: 60_000, prepare: createOne, measure: "js consume"},
			{name: "filtered consumer", messages: 6_000, measure: "js consume", fill: fillSubjects},
			one,
			{name: "16 waiting publishers", messages: 4_800, measure: "js pub sync bench --clients 16"},
		} {
			r.name = "on " + store.name + ": " + r.name
			r.servers = 1
			r.regime = durable
			r.store = &store
			rows = append(rows, r)
		}
	}
	return rows
}

// A stockFill prepares a row that reads so many messages, and returns the further arguments of its command.
type stockFill func(ctx context.Context, js jetstream.JetStream, messages int) (args string, err error)

func (fill stockFill) at(ctx context.Context, s *server, messages int) (args string, err error) {
	nc, err := nats.Connect(s.addr.String())
	if err != nil {
		return "", err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return "", err
	}
	return fill(ctx, js, messages)
}

func fillKeys(ctx context.Context, js jetstream.JetStream, gets int) (string, error) {
	if _, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "benchbucket"}); err != nil {
		return "", err
	}
	keys := keysPerGet * gets
	err := publishNumbered(ctx, js, "$KV.benchbucket.", keys, keys)
	return fmt.Sprint("--randomize ", keys), err
}

func fillSubjects(ctx context.Context, js jetstream.JetStream, matches int) (string, error) {
	config := jetstream.StreamConfig{Name: stockStream, Subjects: []string{"bench.*"}}
	if _, err := js.CreateStream(ctx, config); err != nil {
		return "", err
	}
	return "--filter bench.0", publishNumbered(ctx, js, "bench.", filteredSubjects, filteredSubjects*matches)
}

// publishNumbered stores messages of 128 B on numbered subjects in turn.
func publishNumbered(ctx context.Context, js jetstream.JetStream, prefix string, subjects, messages int) error {
	const window = 4000
	payload := make([]byte, 128)
	for i := range messages {
		subject := prefix + strconv.Itoa(i%subjects)
		var err error
		if (messages-1-i)%window == 0 {
			_, err = js.Publish(ctx, subject, payload)
		} else {
			err = js.Conn().Publish(subject, payload)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
