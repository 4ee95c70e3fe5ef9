package jetstream

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// scriptedUpstream plays the stream U in another domain, from which the stream COPY copies, on a virtual clock.
type scriptedUpstream struct {
	*testing.T
	js       *JetStream
	service  *broker.Service
	requests chan consumerRequest
	log      strings.Builder
	deliver  string // of the open session
	position int    // its last consumer sequence
}

type consumerRequest struct {
	api.ConsumerCreateRequest
	reply string
}

const (
	upstreamAPI = "up.API.CONSUMER.CREATE.>"
	upstreamU   = `{"name":"U","external":{"api":"up.API"}}`
)

// withUpstream runs a test on a stream with the given members of its configuration. The test must not be parallel.
func withUpstream(t *testing.T, config string, test func(*scriptedUpstream)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(testsize.ForRace(0, 1))) // virtual timers crash the race detector
	synctest.Test(t, func(t *testing.T) {
		u := &scriptedUpstream{T: t, requests: make(chan consumerRequest, 100)}
		b, err := broker.New(broker.Options{DontListen: true})
		u.check(err)
		defer b.Shutdown()
		log := slog.New(slog.NewTextHandler(&u.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		stores := enginetest.Shelf{"main": enginetest.OpenStore(t, memory.Driver{}, "{}", log)}
		defer stores.Close()
		e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
		u.check(err)
		defer e.Close(t.Context())
		u.js, err = Start(Options{
			Broker: b, Engine: e, Clock: clock.System(), Log: log,
			Store: func(api.Storage) string { return "main" }, MaxMemory: -1, MaxFile: -1,
		})
		u.check(err)
		defer u.js.Close()
		u.js.Enable("$G", AccountLimits{Limits: api.Unlimited()})
		u.service, err = b.NewService(broker.ServiceOptions{Name: "upstream", Handle: func(m *broker.Message) {
			r := consumerRequest{reply: string(m.Reply)}
			if err := json.Unmarshal(m.Body(), &r.ConsumerCreateRequest); err != nil {
				t.Error(err)
			}
			u.requests <- r
		}})
		u.check(err)
		defer u.service.Close()
		u.check(u.service.Subscribe("$G", upstreamAPI, ""))
		u.configure("CREATE", config)
		test(u)
	})
}

func (u *scriptedUpstream) check(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u *scriptedUpstream) configure(verb, config string) {
	u.check(u.service.Publish("$G", "$JS.API.STREAM."+verb+".COPY", "ignored", nil,
		[]byte(`{"name":"COPY",`+config+`}`)))
	synctest.Wait()
}

// answer waits for a request whose consumer starts as described, and gives it a response.
func (u *scriptedUpstream) answer(start, response string) {
	u.Helper()
	r := <-u.requests
	got := map[api.DeliverPolicy]string{
		api.DeliverAll: "all", api.DeliverByStartTime: "by time",
		api.DeliverByStartSequence: fmt.Sprint("at ", r.Config.StartSequence),
	}[r.Config.DeliverPolicy]
	if got != start {
		u.Fatalf("the session starts %s, want %s", got, start)
	}
	u.deliver = r.Config.DeliverSubject
	u.position = 0
	u.check(u.service.Publish("$G", r.reply, "", nil, []byte(response)))
	synctest.Wait()
}

// consumerAfter describes a consumer that starts after a sequence.
func consumerAfter(seq, pending int) string {
	return fmt.Sprintf(`{"name":"C","config":{"ack_policy":"none"},"delivered":{"stream_seq":%d},"num_pending":%d}`,
		seq, pending)
}

func (u *scriptedUpstream) send(seq, pending int) {
	u.position++
	reply := fmt.Appendf(nil, "$JS.ACK.U.C.1.%d.%d.%d.%d", seq, u.position, time.Now().UnixNano(), pending)
	u.check(u.service.Send("$G", []broker.Outgoing{{To: []byte(u.deliver), Subject: []byte("u"), Reply: reply}}))
	synctest.Wait()
}

func (u *scriptedUpstream) sendStatus(status string) {
	u.check(u.service.Send("$G", []broker.Outgoing{wire.Status([]byte(u.deliver), status)}))
	synctest.Wait()
}

// hasSessionAfter reports whether the session is still open after some time.
func (u *scriptedUpstream) hasSessionAfter(d time.Duration) bool {
	time.Sleep(d)
	synctest.Wait()
	return u.js.Broker.Interested("$G", u.deliver)
}

func TestSessionStartsByTimeUnlessThatCannotWork(t *testing.T) {
	const source = `"sources":[` + upstreamU + `]`
	withUpstream(t, source, func(u *scriptedUpstream) {
		u.answer("all", consumerAfter(0, 1))
		u.send(1, 0)
		u.sendStatus(wire.StatusLeaderChanged)
		u.answer("by time", consumerAfter(1, 0))

		u.sendStatus(wire.StatusLeaderChanged)
		u.answer("by time", consumerAfter(5, 0)) // which would skip sequences
		u.answer("at 2", consumerAfter(1, 0))
		if u.log.Len() > 0 {
			u.Errorf("the log has %s", &u.log)
		}

		u.sendStatus(wire.StatusLeaderChanged)
		u.answer("by time", `{"error":{"code":500,"err_code":10012,"description":"messages are unavailable"}}`)
		u.answer("at 2", consumerAfter(1, 0))
		if !strings.Contains(u.log.String(), "without a check for sequences") {
			u.Errorf("the log has %q", &u.log)
		}

		u.configure("UPDATE", source+`,"sealed":true`)
		u.sendStatus(wire.StatusLeaderChanged)
		u.answer("at 2", consumerAfter(1, 0))
	})
}

func TestSessionEndsAfterTenSilentSecondsOrAsSoonAsItsLinkIsDown(t *testing.T) {
	withUpstream(t, `"mirror":`+upstreamU, func(u *scriptedUpstream) {
		u.answer("all", consumerAfter(0, 0))
		time.Sleep(5 * time.Second)
		u.sendStatus(wire.StatusHeartbeat)
		if !u.hasSessionAfter(10*time.Second) || u.hasSessionAfter(time.Second) {
			u.Fatal("the session has not ended in the eleventh second of silence")
		}
		u.answer("all", consumerAfter(0, 0))
		u.check(u.service.Unsubscribe("$G", upstreamAPI, ""))
		if u.hasSessionAfter(time.Second) {
			u.Fatal("the session outlasts its link")
		}
	})
}

func TestMirrorServesTheDirectGetsOfItsUpstreamOnceItHasCaughtUp(t *testing.T) {
	const mirror = `"mirror":` + upstreamU
	withUpstream(t, mirror+`,"mirror_direct":true`, func(u *scriptedUpstream) {
		s, err := u.js.account("$G").stream("COPY")
		u.check(err)
		expectServing := func(when string, want bool) {
			u.Helper()
			if !u.hasSessionAfter(time.Second) || s.upstreams.ServesDirectGets() != want {
				u.Fatalf("%s, it should serve: %t", when, want)
			}
		}
		u.answer("all", consumerAfter(0, 11))
		expectServing("11 messages behind", false)
		u.send(1, 10)
		expectServing("10 messages behind", true)
		u.send(2, 500)
		expectServing("behind again", true)
		u.send(3, 0)
		u.configure("UPDATE", mirror)
		expectServing("without mirror_direct", false)
		u.configure("UPDATE", mirror+`,"mirror_direct":true`)
		expectServing("with mirror_direct again", true)

		u.sendStatus(wire.StatusLeaderChanged)
		u.answer("by time", consumerAfter(1, 1))
		u.send(2, 0) // a new message under a sequence that the mirror has
		u.answer("by time", consumerAfter(1, 1))
		expectServing("with other messages than its upstream", false)
	})
}
