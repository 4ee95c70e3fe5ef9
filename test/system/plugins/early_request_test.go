//go:build integration

package plugins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// beforeJetStream returns a module that calls start with its host before JetStream starts.
func beforeJetStream(start func(*module.Host) error) module.Module {
	return module.Module{Name: "early", New: func(h *module.Host) []module.Component {
		return []module.Component{{
			Name: "early", Stage: module.BeforeStreams,
			Start: func(context.Context, *config.Options) error { return start(h) },
		}}
	}}
}

// awaitBucket asks for the bucket without a pause, and fails at an answer that is not a temporary error.
func awaitBucket(ctx context.Context, nc *nats.Conn) error {
	js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
	for err == nil && ctx.Err() == nil {
		_, failure := js.StreamInfo("KV_customers")
		var answer *nats.APIError
		isVerdict := errors.As(failure, &answer) && answer.ErrorCode != 10008 // temporarily unavailable
		if failure == nil || isVerdict {
			return failure
		}
	}
	return errors.Join(err, ctx.Err())
}

// The copies of buckets ask like this, and take "not enabled" to mean that the bucket has no keys.
func TestStartingServerDoesNotDenyThatAnAccountHasJetStream(t *testing.T) {
	t.Parallel()
	const accounts, restarts = 200, 5
	config := "accounts {\n"
	for i := range accounts {
		config += fmt.Sprintf("A%d { jetstream: enabled, users: [{ user: u%[1]d, password: pw }] }\n", i)
	}
	s := startSingle(t, config+"}"+jetStream(t))
	kitcheck.Connect(t, s.URL(), "u0").Bucket(nats.KeyValueConfig{})

	ctx, cancel := context.WithTimeout(t.Context(), restarts*testcluster.Patience)
	defer cancel()
	var asking sync.WaitGroup
	early := beforeJetStream(func(h *module.Host) error {
		nc, err := nats.Connect("", nats.InProcessServer(h.Broker()), nats.UserInfo("u0", "pw"))
		if err != nil {
			return err
		}
		asking.Go(func() {
			defer nc.Close()
			err := awaitBucket(ctx, nc)
			if err != nil {
				t.Error(err)
			}
		})
		return nil
	})
	s.Modules = append(slices.Clone(standard.Modules().All()), early)
	for range restarts {
		s.Stop()
		s.Start()
		asking.Wait()
	}
}
