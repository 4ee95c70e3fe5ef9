package broker_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestNoticeOfARejection(t *testing.T) {
	t.Parallel()
	j := new(judge)
	j.set(func(*auth.Attempt) auth.Verdict {
		return auth.Verdict{Outcome: auth.Reject, Detail: "for the log", Notice: "no'\r\n" + strings.Repeat("x", 300)}
	})
	addr := brokertest.Start(t, broker.Options{Authenticator: j}).Addr().String()
	c := wire.Open(t, addr)
	c.Send("CONNECT {}\r\n")
	c.ExpectErr("Authorization Violation")
	c.ExpectFatal("Authorization Violation: no   " + strings.Repeat("x", 195))
	if _, err := nats.Connect(addr, nats.Timeout(patience)); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a stock client: %v", err)
	}
}
