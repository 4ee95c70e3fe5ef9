//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestDoctorWarnsOfAMessageThatIsDeliveredAgainAndAgain(t *testing.T) {
	trouble{
		plant: func(s *alertSite) func() {
			s.createHere("S", "")
			s.putConsumer("S", "C", "")
			s.store("S", 1, 1)
			deliver := func(times int) {
				for range times {
					m, err := s.app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, testcluster.Patience)
					check(s.t, err)
					check(s.t, m.Nak())
				}
			}
			deliver(10)
			s.awaitNothing()
			deliver(290)
			return func() { s.putConsumer("S", "C", `,"max_deliver":5`) }
		},
		finding: "consumer:APP/S/C has delivered one message 300 times", step: "`max_deliver`",
	}.run(t)
}

func TestDoctorWarnsOfAClientThatIsDenied(t *testing.T) {
	const restricted = `{user: app, password: app}, {user: few, password: few, permissions {publish: "a.>"}}`
	trouble{
		configure: func(s *alertSite) { s.edit("{user: app, password: app}", restricted) },
		plant: func(s *alertSite) func() {
			few := dial(s.t, s.last.URL(), "few", s.last.Dialer(), nats.Name("meter"),
				nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
			for _, subject := range []string{"b.1", "a.1", "b.2"} {
				check(s.t, few.nc.Publish(subject, nil))
			}
			check(s.t, few.nc.Flush())
			var z struct {
				Connections []struct {
					Denied  int
					Subject string `json:"denied_subject"`
				}
			}
			s.sys.monitor(s.last, "CONNZ", `{"user":"few"}`, &z)
			if got := fmt.Sprint(z.Connections); got != "[{2 b.2}]" {
				s.t.Errorf("CONNZ has %s", got)
			}
			m, err := connect(s.t, s.last, "other").nc.Request("$SYS.REQ.ACCOUNT.PING.CONNZ", nil, time.Minute)
			check(s.t, err)
			if strings.Contains(string(m.Data), "denied") {
				s.t.Errorf("another tenant sees %s", m.Data)
			}
			return func() {
				s.reload(`publish: "a.>"`, `publish: ">"`)
				if r := s.diagnose(); len(r.Findings) > 0 {
					s.t.Errorf("with the permission, doctor says %+v", r)
				}
			}
		},
		finding: `was denied 2 times, last a publish to "b.2" as user "few" in account "APP", from the client "meter"`,
		step:    "`publish` permissions",
	}.run(t)
}

func TestAFullServerSaysHowToMakeRoomAndCountsWhatItRefuses(t *testing.T) {
	trouble{
		configure: func(s *alertSite) { s.edit("lost_volume: wait", "lost_volume: wait, max_file_store: 1000000") },
		plant: func(s *alertSite) func() {
			s.createHere("S", "")
			var refused uint64
			for range 110 {
				if _, err := s.app.Publish(s.app.ctx, "S.x", make([]byte, 10_000)); err != nil {
					refused++
				}
			}
			var z struct{ Stores []monitor.Store }
			check(s.t, doctorOf(s.t, s.last).ask("STOREZ", struct{}{}, &z))
			counts := func(store monitor.Store) bool { return store.RefusedMessages == refused }
			if refused == 0 || !slices.ContainsFunc(z.Stores, counts) {
				s.t.Errorf("%d messages were refused, and STOREZ has %+v", refused, z.Stores)
			}
			return func() { s.app.must("STREAM.PURGE.S", "", nil) }
		},
		finding: "more than max_file allows", step: "Purge", severity: failure,
	}.run(t)
}

func TestAConsumerThatCatchesUpAfterABurstIsNotFallingBehind(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, nil)
		s.createHere("S", "")
		s.putConsumer("S", "C", "")
		s.store("S", 10_100, 1)
		s.diagnose() // in the middle of the burst
		s.store("S", 1000, 1)
		for range 5 {
			m, err := s.app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, testcluster.Patience)
			check(t, err)
			check(t, m.AckSync())
			time.Sleep(time.Minute)
			s.expectWarning("")
		}
	})
}

func TestDoctorWarnsOfAConsumerThatIsStuckAtMaxAckPending(t *testing.T) {
	trouble{
		plant: func(s *alertSite) func() {
			s.createHere("S", "")
			s.putConsumer("S", "C", `,"max_ack_pending":1`)
			s.store("S", 2, 1)
			m, err := s.app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, testcluster.Patience)
			check(s.t, err)
			for range 30 { // a long job is no trouble
				time.Sleep(20 * time.Second)
				check(s.t, m.InProgress())
			}
			s.expectWarning("")
			return func() { check(s.t, m.AckSync()) }
		},
		finding: "consumer:APP/S/C is stuck at max_ack_pending", step: "acknowledge",
	}.run(t)
}

func TestABusyClusterHasNoWarnings(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 3, nil)
		s.app.create("S", 3, "")
		s.app.must("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"}}`, nil)
		_, err := s.app.nc.Subscribe("work", func(*nats.Msg) {})
		check(t, err)
		s.store("S", 12_000, 1)
		s.putConsumer("S", "PARKED", "") // it lags, but its lag does not grow
		s.app.must("CONSUMER.DURABLE.CREATE.S.PUSH", `{"stream_name":"S","config":{"durable_name":"PUSH",
			"ack_policy":"none","deliver_subject":"work"}}`, nil)
		for minute := range 6 {
			if minute == 3 {
				s.app.must("CONSUMER.DELETE.S.PARKED", "", nil)
			}
			if minute >= 3 {
				s.store("S", 12_000, 1)
			}
			if r := s.diagnose(); slices.ContainsFunc(r.Findings, func(f printedFinding) bool { return f.Warning }) {
				text, _ := json.Marshal(r)
				t.Fatalf("doctor says %s", text)
			}
			time.Sleep(time.Minute)
		}
	})
}
