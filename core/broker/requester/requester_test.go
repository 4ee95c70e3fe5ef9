package requester_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/requester"
)

func TestGatherReturnsTheFirstRepliesOfThoseThatRespond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, err := broker.New(broker.Options{}) // not started, because a listener would stop the virtual clock
		if err != nil {
			t.Fatal(err)
		}
		defer b.Shutdown()
		var service *broker.Service
		service, err = b.NewService(broker.ServiceOptions{Name: "responder", Handle: func(m *broker.Message) {
			for _, body := range []string{string(m.Subject) + string(m.Body()), "too late"} {
				if err := service.Publish(m.Account, string(m.Reply), "", nil, []byte(body)); err != nil {
					t.Error(err)
				}
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer service.Close()
		if err := service.Subscribe("$G", "up.*", ""); err != nil {
			t.Fatal(err)
		}
		rq := requester.Requester{Broker: func() *broker.Broker { return b }, Name: "test", InboxPrefix: "_INBOX."}
		defer rq.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		got, err := rq.Gather(ctx, "$G", []string{"up.a", "down", "up.b"}, []byte("!"))
		if err != nil || len(got) != 2 || string(got["up.a"]) != "up.a!" || string(got["up.b"]) != "up.b!" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
