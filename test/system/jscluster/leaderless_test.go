//go:build integration

package jscluster

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// A server answers "temporarily unavailable" when an election takes more than four seconds. As client.must does for
// plain requests, the methods in this file send the client library's requests again after that answer.

func isLeaderless(err error) bool {
	refusal := new(jetstream.APIError)
	return errors.As(err, &refusal) && int(refusal.ErrorCode) == api.ErrClusterNotAvailable.Code
}

// askLeader repeats a request while there is no leader, and returns its last result.
func askLeader[T any](request func() (T, error)) (T, error) {
	deadline := time.Now().Add(testcluster.Patience)
	for {
		result, err := request()
		if !isLeaderless(err) || time.Now().After(deadline) {
			return result, err
		}
	}
}

func (c *client) CreateConsumer(
	ctx context.Context, stream string, config jetstream.ConsumerConfig,
) (jetstream.Consumer, error) {
	return askLeader(func() (jetstream.Consumer, error) { return c.JetStream.CreateConsumer(ctx, stream, config) })
}

func (c *client) OrderedConsumer(
	ctx context.Context, stream string, config jetstream.OrderedConsumerConfig,
) (jetstream.Consumer, error) {
	return askLeader(func() (jetstream.Consumer, error) { return c.JetStream.OrderedConsumer(ctx, stream, config) })
}

func (c *client) CreateKeyValue(ctx context.Context, config jetstream.KeyValueConfig) (jetstream.KeyValue, error) {
	return askLeader(func() (jetstream.KeyValue, error) { return c.JetStream.CreateKeyValue(ctx, config) })
}

func (c *client) UpdateKeyValue(ctx context.Context, config jetstream.KeyValueConfig) (jetstream.KeyValue, error) {
	return askLeader(func() (jetstream.KeyValue, error) { return c.JetStream.UpdateKeyValue(ctx, config) })
}

func (c *client) CreateObjectStore(
	ctx context.Context, config jetstream.ObjectStoreConfig,
) (jetstream.ObjectStore, error) {
	return askLeader(func() (jetstream.ObjectStore, error) { return c.JetStream.CreateObjectStore(ctx, config) })
}
