//go:build integration

package deployments

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
	"github.com/trellismq/trellis/test/kit/server"
)

// closedCopy creates the stream S for a migration.
func (u *user) closedCopy(config jetstream.StreamConfig) {
	u.t.Helper()
	config.Name = "S"
	config.Metadata = map[string]string{metakey.Origin: "test"}
	_, err := u.jetStream().CreateStream(u.t.Context(), config)
	check(u.t, err)
}

// restore sends one operation of a migration to the stream S.
func (u *user) restore(operation string, body []byte) (response transfer.Response, err error) {
	u.t.Helper()
	m, err := u.conn.Request("$JS.API."+transfer.Endpoint("S", operation), body, server.Patience)
	check(u.t, err)
	check(u.t, json.Unmarshal(m.Data, &response))
	if response.Error != nil {
		return response, response.Error
	}
	return response, nil
}

// write stores a message under each of the sequences.
func (u *user) write(seqs ...uint64) (response transfer.Response, err error) {
	u.t.Helper()
	batch := transfer.NewEncoder(nil, 0)
	for _, seq := range seqs {
		batch.Message(&transfer.Message{
			Seq: seq, Time: time.Now().UnixNano(), Subject: []byte("orders.new"), Payload: fmt.Append(nil, seq),
		})
	}
	batch.Commit(transfer.Range{})
	for part := range transfer.Parts(batch.Bytes(), 1<<19, new([]byte)) {
		response, err = u.restore(transfer.Write, part)
	}
	return response, err
}

func encode(t *testing.T, value any) []byte {
	data, err := json.Marshal(value)
	check(t, err)
	return data
}

func expectFailure(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("got %v, want an error with %q", err, words)
	}
}

func TestStreamWithAHugeGapStaysUsable(t *testing.T) {
	t.Parallel()
	const far = 1 << 40
	p := startSingle(t, jetStream)
	app, ctx := p.as("app"), t.Context()
	app.closedCopy(jetstream.StreamConfig{Subjects: []string{"orders.>"}})
	written, err := app.write(1, far)
	check(t, err)
	_, err = app.restore(transfer.Open, encode(t, transfer.OpenRequest{Expect: written.State}))
	check(t, err)
	p.Stop()
	p.start()
	app = p.as("app")
	js := app.jetStream()
	stream, err := js.Stream(ctx, "S")
	check(t, err)
	_, err = stream.Info(ctx, jetstream.WithDeletedDetails(true))
	expectFailure(t, err, "deleted_details")

	origin := &jetstream.StreamSource{Name: "S"}
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "M", Mirror: origin})
	check(t, err)
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "O", Sources: []*jetstream.StreamSource{origin}})
	check(t, err)
	for _, name := range []string{"S", "M", "O"} {
		for n, ack := range []jetstream.AckPolicy{jetstream.AckExplicitPolicy, jetstream.AckAllPolicy} {
			config := selecting(n, "filter", "true")
			config.AckPolicy = ack
			consumer, err := js.CreateConsumer(ctx, name, config)
			check(t, err)
			var m jetstream.Msg
			for _, want := range []uint64{1, far} {
				m, err = consumer.Next(jetstream.FetchMaxWait(server.Patience))
				if err != nil || string(m.Data()) != fmt.Sprint(want) {
					t.Fatalf("%s delivers %v, %v in place of %d", name, m, err, want)
				}
			}
			check(t, m.DoubleAck(ctx))
			_, err = consumer.Info(ctx)
			check(t, err)
		}
	}
	check(t, stream.Purge(ctx, jetstream.WithPurgeKeep(1)))
	expectWithinCap(p)
}

func TestListOfDeletedSequencesIsCharged(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"budgets { max_memory: 1MB }")
	app := p.as("app")
	app.closedCopy(jetstream.StreamConfig{})
	_, err := app.write(1, 1000, 250_000)
	check(t, err)
	stream, err := app.jetStream().Stream(t.Context(), "S")
	check(t, err)
	_, err = stream.Info(t.Context(), jetstream.WithDeletedDetails(true))
	expectFailure(t, err, "budgets.max_memory")
	p.awaitEmptyBudget()
}

func TestRestoreObeysTheLimitsOfItsStreamAndAccount(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]struct {
		account string
		stream  int
	}{"account": {"{ max_consumers: 2 }", 0}, "stream": {"enabled", 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProcess(t, "n1", jetStream+"budgets { max_memory: 4MB }")
			p.options.Config = strings.Replace(p.options.Config, "jetstream: enabled", "jetstream: "+limits.account, 1)
			p.start()
			app := p.as("app")
			app.closedCopy(jetstream.StreamConfig{MaxConsumers: limits.stream, MaxMsgs: 2})
			_, err := app.write(1, 2, 3)
			expectFailure(t, err, "maximum messages")

			prepare := func(first, count int, metadata map[string]string) (transfer.Response, error) {
				var request transfer.PrepareRequest
				for n := first; n < first+count; n++ {
					name := fmt.Sprint("C", n)
					config := &api.ConsumerConfig{Durable: name, Metadata: metadata}
					request.Consumers = append(request.Consumers, &api.ConsumerInfo{Name: name, Config: config})
				}
				return app.restore(transfer.Prepare, encode(t, request))
			}
			_, err = prepare(0, 50, nil)
			expectFailure(t, err, "maximum consumers")
			_, err = prepare(0, 2, map[string]string{"trellis.filter": largePatterns()})
			expectFailure(t, err, "budgets.max_memory")
			response, err := prepare(0, 2, nil)
			if err != nil || response.Consumers != 2 {
				t.Fatalf("got %+v, %v", response, err)
			}
			_, err = prepare(2, 1, nil)
			expectFailure(t, err, "maximum consumers")
			followers := slices.Repeat([]transfer.Follower{{Stream: "F", Origin: api.StreamSource{Name: "S"}}}, 10_000)
			_, err = app.restore(transfer.Prepare, encode(t, transfer.PrepareRequest{Followers: followers}))
			expectFailure(t, err, "at most 1024 mirrors and sources")
			p.awaitEmptyBudget()
		})
	}
}
