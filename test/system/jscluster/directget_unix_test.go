//go:build integration && unix

package jscluster

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestALeaderThatWasPausedSharesItsQueuedGetsWithTheOtherReplicas(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const gets = 200
	all := startProcesses(t, 3)
	paused, other := all[0].connect("app"), all[1].connect("app")
	other.create("KV", 3, `,"allow_direct":true`)
	other.lead("KV", all[0].name)
	_, err := other.Publish(other.ctx, "KV.key", []byte("old"))
	check(t, err)
	responses, err := paused.nc.SubscribeSync(nats.NewInbox())
	check(t, err)
	check(t, paused.nc.Flush())

	all[0].Signal(syscall.SIGSTOP)
	poll.Until(t, func() error {
		ctx, cancel := context.WithTimeout(other.ctx, time.Second)
		defer cancel()
		_, err := other.Publish(ctx, "KV.key", []byte("new"))
		return err
	})
	for range gets {
		check(t, paused.nc.PublishRequest("$JS.API.DIRECT.GET.KV.KV.key", responses.Subject, nil))
	}
	_ = paused.nc.FlushTimeout(time.Millisecond) // it writes the gets, and gets no answer
	all[0].Signal(syscall.SIGCONT)
	for fresh := 0; fresh < gets/8; {
		m, err := responses.NextMsg(testcluster.Patience)
		if err != nil {
			t.Fatalf("only %d of %d gets have the new value: %v", fresh, gets, err)
		}
		if string(m.Data) == "new" {
			fresh++
		}
	}
}
