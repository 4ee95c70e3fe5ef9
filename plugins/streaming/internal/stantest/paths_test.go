package stantest

import (
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/system/paths"
)

// pathClient implements [paths.StreamingClient].
type pathClient struct{ conn stan.Conn }

func (c pathClient) Publish(channel, payload string) {
	_, _ = c.conn.PublishAsync(channel, []byte(payload), func(string, error) {}) // a denied request is not answered
	_ = c.conn.NatsConn().Flush()
}

func (c pathClient) Subscribe(channel string, handle func(payload string)) error {
	_, err := c.conn.Subscribe(channel, func(m *stan.Msg) { handle(string(m.Data)) })
	return err
}

func TestEveryRuleHoldsOnEveryPath(t *testing.T) {
	t.Parallel()
	paths.CheckStreaming(t, func(tb testing.TB, nc *nats.Conn) paths.StreamingClient {
		sc, err := stan.Connect(clusterID, nuid.Next(), stan.NatsConn(nc), stan.ConnectWait(patience))
		if err != nil {
			return nil
		}
		tb.Cleanup(func() { _ = sc.Close() })
		return pathClient{sc}
	})
}
