//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func limitApp(limits string) func(*alertSite) {
	return func(s *alertSite) {
		last := s.last
		for _, s.last = range s.Servers {
			s.edit("APP { jetstream: enabled", "APP { "+limits)
		}
		s.last = last
	}
}

func (s *alertSite) expectRefusal(subject string, size int) {
	s.t.Helper()
	if _, err := s.app.Publish(s.app.ctx, subject, make([]byte, size)); err == nil {
		s.t.Fatalf("the message to %s was stored", subject)
	}
}

func TestDoctorWarnsOfAnAccountNearItsStorageLimit(t *testing.T) {
	trouble{
		configure: limitApp("jetstream { max_file: 1000000 }"),
		plant: func(s *alertSite) func() {
			s.createHere("S", "")
			s.store("S", 97, 10_000)
			return func() { s.app.must("STREAM.PURGE.S", "", nil) }
		},
		finding: "account:APP uses 97% of its max_file", step: "Purge",
	}.run(t)
}

func TestDoctorWarnsOfAnAccountThatHasNoRoomForItsMessages(t *testing.T) {
	trouble{
		configure: limitApp("jetstream { max_file: 1000000 }"),
		plant: func(s *alertSite) func() {
			s.createHere("S", "")
			s.store("S", 1, 600_000)
			s.expectWarning("")
			s.expectRefusal("S.x", 600_000)
			var z struct{ Stores []monitor.Store }
			check(s.t, doctorOf(s.t, s.last).ask("STOREZ", struct{}{}, &z))
			if !slices.ContainsFunc(z.Stores, func(store monitor.Store) bool { return store.RefusedMessages == 1 }) {
				s.t.Errorf("one message was refused, and STOREZ has %+v", z.Stores)
			}
			return func() {
				s.app.must("STREAM.PURGE.S", "", nil)
				s.expectWarning("")
			}
		},
		finding: "account:APP refuses messages, and uses 60% of its max_file", step: "Purge",
	}.run(t)
}

func TestDoctorNamesTheTierThatIsNearItsStorageLimit(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := realm.New(t)
		account := r.Account("APP")
		account.Claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{
			"R1": {DiskStorage: 100_000, Streams: -1, Consumer: -1},
			"R3": {DiskStorage: 10_000, Streams: -1, Consumer: -1},
		}
		c := reserveCluster(t, 3)
		for _, s := range c.Servers {
			s.Settings.Config = strings.Replace(s.Settings.Config, accounts, r.Memory(account), 1)
			s.Start()
		}
		c.awaitVoters()
		app := newClient(t, c.Servers[0].Connect(account.User().Option()))
		for name, replicas := range map[string]int{"ONE": 1, "THREE": 3} {
			app.create(name, replicas, "")
			_, err := app.Publish(app.ctx, name+".x", make([]byte, 9000))
			check(t, err)
		}
		sys := newClient(t, c.Servers[0].Connect(r.System.User().Option()))
		sys.server = c.Servers[0]
		doctorClient{sys}.until(func(r doctor.Result) bool {
			return r.OK && r.Warnings() == 1 && slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool {
				return strings.Contains(f.Summary, "90% of its max_file in the tier R3")
			})
		})
	})
}

func TestDoctorWarnsOfAFullStreamWhileItRefuses(t *testing.T) {
	for _, limit := range []string{`"max_msgs":2`, `"max_bytes":2500`} {
		trouble{
			plant: func(s *alertSite) func() {
				s.createHere("S", `,"discard":"new",`+limit)
				s.store("S", 2, 1000)
				s.expectWarning("")
				s.expectRefusal("S.x", 1000)
				s.expectWarning("is full")
				time.Sleep(6 * time.Minute)
				s.expectWarning("")
				s.expectRefusal("S.x", 1000)
				return func() {
					s.app.must("STREAM.PURGE.S", "", nil)
					s.expectWarning("")
				}
			},
			finding: "APP/S is full, and refuses messages", step: "Raise",
		}.run(t)
	}
}

func TestARefusalAtTheLimitOfASubjectIsNoWarning(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, nil)
		s.createHere("S", `,"discard":"new","max_msgs_per_subject":1,"discard_new_per_subject":true`)
		s.store("S", 1, 1)
		s.expectRefusal("S.x", 1)
		s.expectWarning("")
	})
}

func TestDoctorWarnsOfAnAccountAtItsConnectionLimit(t *testing.T) {
	trouble{
		configure: limitApp("jetstream: enabled, limits { max_connections: 2 }"),
		plant: func(s *alertSite) func() {
			time.Sleep(5 * time.Second) // until the other servers know of the first connection
			return connect(s.t, s.first, "app").nc.Close
		},
		finding: "account:APP uses 100% of its max_connections: 2 of 2", step: "raise",
	}.run(t)
}

func TestAnAccountWhoseStreamsAreBoundedWithinItsLimitIsNotNearIt(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startAlertSite(t, replicas, limitApp("jetstream { max_file: 1000000 }"))
				s.app.create("S", replicas, fmt.Sprintf(`,"max_bytes":%d`, 900_000/replicas))
				for range 100 {
					s.store("S", 1, 10_000)
				}
				s.awaitNothing()
				s.createHere("UNBOUNDED", "")
				s.awaitWarning("of its max_file")
				s.app.must("STREAM.DELETE.UNBOUNDED", "", nil)
				s.awaitNothing()
				s.expectRefusal("S.x", 200_000/replicas)
				s.awaitWarning("refuses messages")
			})
		})
	}
}

func TestAServerWhoseStreamsAreBoundedWithinItsLimitIsNotNearIt(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startAlertSite(t, replicas, nearStorageLimit("file", "max_file_store").configure)
				s.app.create("S", replicas, `,"max_bytes":900000`)
				for range 100 {
					s.store("S", 1, 10_000)
				}
				s.awaitDoctor("only a note", func(r printedResult) bool {
					return r.OK && len(r.Findings) == 1 && !r.Findings[0].Warning &&
						strings.Contains(r.Findings[0].Summary, "of max_file_store")
				})
				s.createHere("UNBOUNDED", "")
				s.awaitWarning("of max_file_store")
			})
		})
	}
}

func (s *alertSite) awaitWarning(summary string) {
	s.t.Helper()
	s.awaitDoctor("the warning "+summary, func(r printedResult) bool {
		return slices.ContainsFunc(r.Findings, func(f printedFinding) bool {
			return f.Warning && strings.Contains(f.Summary, summary)
		})
	})
}
