package state_test

import (
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

func withWill(request connect, delay uint32) connect {
	request.Will = &packet{Topic: "will", Payload: "gone", QoS: 1, Props: properties{WillDelayInterval: &delay}}
	return request
}

func TestDelayedWillIsPublishedOnceWhenItsDelayOrItsSessionEnds(t *testing.T) {
	type waiting struct {
		expiry  uint32
		between func(*site) // 10 s after the connection has ended
		after   time.Duration
	}
	const never = -1
	nothing := func(*site) {}
	inEachCase(t, map[string]waiting{
		"delay":          {state.NeverExpires, nothing, 40 * time.Second},
		"before its end": {100, nothing, 40 * time.Second},
		"end of session": {20, nothing, 10 * time.Second},
		"resumed":        {100, func(s *site) { s.open(5, persistent("c")).vanish() }, never},
		"clean start":    {100, func(s *site) { s.open(5, connect{ID: "c"}) }, 0},
		"clock set":      {100, func(s *site) { s.clock.Set(time.Hour) }, 40 * time.Second},
		"server restarted": {100, func(s *site) {
			s.restart()
			s.publish()
		}, 40 * time.Second},
		"resumed too late": {100, func(s *site) {
			s.answer("STREAM.MSG.GET", refusal)
			elapse(41 * time.Second)
			s.repair()
			s.open(5, persistent("c"))
		}, 0},
	}, func(s *site, c waiting) {
		watcher := s.joinCluster().open(5, connect{ID: "watcher", User: "other"}).subscribe("will", 1)
		s.open(5, withWill(lasting("c", c.expiry), 50)).vanish()
		elapse(10 * time.Second)
		c.between(s)
		if c.after > 0 {
			elapse(c.after - 10*time.Millisecond)
			watcher.receive()
			elapse(20 * time.Millisecond)
		}
		if c.after != never {
			watcher.receive("will=gone q1")
		}
		elapse(100 * time.Second)
		watcher.receive()
	})
}

func TestWillIsPublishedAtOnceIfItCannotWait(t *testing.T) {
	inEachCase(t, map[string]uint32{"no session": 0, "session cannot be stored": 100}, func(s *site, expiry uint32) {
		watcher := s.visitor().subscribe("will", 1)
		c := s.open(5, withWill(lasting("c", expiry), 50))
		s.refuseMessages(sessions)
		c.vanish()
		watcher.receive("will=gone q1")
	})
}

func TestExpiryOfAWillCountsFromItsPublication(t *testing.T) {
	onSite(t, func(s *site) {
		request := withWill(persistent("c"), 10)
		request.Will.Retain = true
		request.Will.Props.MessageExpiry = new(uint32(20))
		s.open(5, request).vanish()
		elapse(15 * time.Second)
		s.equal("seconds left",
			*s.visitor().subscribe("will", 1).receive("will=gone q1 retain")[0].Props.MessageExpiry, 15)
	})
}

func TestWillPassesPublishTransforms(t *testing.T) {
	type outcome struct {
		payload string
		want    []string
	}
	inEachCase(t, map[string]outcome{
		"split": {"split", []string{"t=first q1", "t=second q1"}}, "drop": {"drop", nil},
		"forge": {"to $MQTT.sess.x", nil},
	}, func(s *site, c outcome) {
		s.install(transform.OnPublish)
		watcher := s.visitor().subscribe("t", 1)
		s.open(5, connect{ID: "c", Will: &packet{Topic: "t", Payload: c.payload, QoS: 1}}).vanish()
		watcher.receive(c.want...)
		s.equal("forged record", s.last(sessions, "$MQTT.sess.x"), "")
	})
}

func TestWillIsNotPublishedInAnotherAccountBeforeItsTime(t *testing.T) {
	onSite(t, func(s *site) {
		exporter := s.open(5, connect{ID: "watcher", User: "b/ea"}).subscribe("svc/t", 1)
		c := s.open(5, connect{ID: "c", Will: &packet{Topic: "svc/t", Payload: "gone"}})
		exporter.receive()
		c.vanish()
		exporter.receive("svc/t=gone q0")
	})
}

func TestWillThatCannotBeStoredIsLogged(t *testing.T) {
	inEachCase(t, map[string]string{"message": messages, "retained": retained}, func(s *site, stream string) {
		s.visitor().subscribe("will", 1)
		request := withWill(connect{ID: "c"}, 0)
		request.Will.Retain = true
		c := s.open(5, request)
		s.refuseMessages(stream)
		c.vanish()
		s.expectLog(`Unable to publish the will on "will"`)
	})
}

func TestRepeatedRetainedWillIsStoredAlthoughTheRecordOfItsEndedSessionChanges(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster() // where each attempt first checks the session's record
		request := withWill(persistent("c"), 0)
		request.Will.Retain = true
		c := s.open(5, request)
		subjects := s.configOf(retained).Subjects
		s.update(retained, func(c *api.StreamConfig) { c.Subjects = []string{"elsewhere"} })
		c.vanish()
		elapse(apiTimeout + time.Second)
		s.expectLog(`Unable to publish the will on "will"`)

		// The record of the session's end lands after the repetition has loaded an earlier one.
		var ended struct {
			Message struct {
				Subject string
				Data    []byte
			}
		}
		response := s.put("$JS.API.STREAM.MSG.GET."+sessions, `{"last_by_subj":"$MQTT.sess.>"}`)
		s.check(json.Unmarshal([]byte(response), &ended))
		s.contains(s.put(ended.Message.Subject, string(ended.Message.Data)), `"seq"`)
		elapse(time.Second)
		s.update(retained, func(c *api.StreamConfig) { c.Subjects = subjects })
		elapse(apiTimeout)
		s.visitor().subscribe("will", 1).receive("will=gone q1 retain")
	})
}

func TestWillNeedsThePermissionThatItsUserHasAtTheEnd(t *testing.T) {
	onSite(t, func(s *site) {
		watcher := s.open(5, connect{ID: "watcher", User: "other"}).subscribe("will", 1)
		c := s.open(5, withWill(connect{ID: "c"}, 0))
		s.deny("ann", "will")
		c.vanish()
		watcher.receive()
		s.expectLog("Publish Violation")
	})
}

func TestConnectionEndsIfTheYesForItsWillCannotBeRenewed(t *testing.T) {
	onSite(t, func(s *site) {
		watcher := s.open(5, connect{ID: "watcher", User: "other"}).subscribe("will", 1)
		s.permit("ann", auth.Permissions{Publish: auth.Subjects{Authorize: []string{">"}}})
		withoutWill := s.visitor()
		withoutWill.publish(message("t", "1", 1))
		c := s.open(5, withWill(connect{ID: "c"}, 0))
		s.failRecheck()
		elapse(time.Second)
		const serverBusy = 0x89
		c.expectEnd(serverBusy)
		withoutWill.expect()
		watcher.receive("will=gone q1") // during an outage, the earlier yes counts
	})
}

func TestDelayedWillIsJudgedAgainByItsOwnCluster(t *testing.T) {
	type change struct {
		listed     bool // the configuration has the user; otherwise an authorizer decides
		allowed    bool
		unanswered bool
		cluster    string
		published  bool
	}
	inEachCase(t, map[string]change{
		"still listed":                 {true, true, false, "site", true},
		"removed":                      {true, false, false, "site", false},
		"unknown to another cluster":   {true, false, false, "other", true},
		"still authorized":             {false, true, false, "site", true},
		"revoked":                      {false, false, false, "site", false},
		"no answer":                    {false, false, true, "site", true},
		"refused by another's service": {false, false, false, "other", true},
	}, func(s *site, c change) {
		var removed atomic.Bool
		if c.listed {
			s.reload(state.Settings{Allows: func(_, user, subject string) bool {
				return user == "ann" && subject == "will" && !removed.Load()
			}})
		} else {
			s.permit("ann", auth.Permissions{Publish: auth.Subjects{Authorize: []string{">"}}})
		}
		s.open(5, withWill(persistent("c"), 10)).vanish()
		removed.Store(!c.allowed)
		s.users.refusing.Store(!c.allowed)
		s.users.unreachable.Store(c.unanswered)
		s.config.Cluster = c.cluster
		s.restart()
		watcher := s.open(5, connect{ID: "watcher", User: "other"}).subscribe("will", 1)
		elapse(11 * time.Second)
		s.equal("published", len(watcher.drain()) == 1, c.published)
		s.equal("logged", len(s.log.take()) == 1, !c.published || c.unanswered)
	})
}

func TestWillOfACrashedServerIsPublishedOnceUnlessItsClientReturns(t *testing.T) {
	type crashed struct {
		request   connect
		between   func(*site) // right after the crash
		published bool
	}
	nothing := func(*site) {}
	for _, inCluster := range []bool{false, true} {
		t.Run(fmt.Sprint("in a cluster: ", inCluster), func(t *testing.T) {
			inEachCase(t, map[string]crashed{
				"clean session":   {withWill(connect{ID: "c"}, 0), nothing, true},
				"lasting session": {withWill(lasting("c", 1000), 0), nothing, true},
				"endless session": {withWill(persistent("c"), 0), nothing, true},
				"with a delay":    {withWill(persistent("c"), 20), nothing, true},
				"crashed again":   {withWill(persistent("c"), 0), (*site).crash, true},
				"resumed":         {withWill(persistent("c"), 0), func(s *site) { s.open(5, persistent("c")) }, false},
				"clean start": {
					withWill(connect{ID: "c"}, 0), func(s *site) { s.open(5, connect{ID: "c"}) }, false,
				},
			}, func(s *site, c crashed) {
				if inCluster {
					s.joinCluster()
				}
				s.open(5, persistent("watcher")).subscribe("will", 1).vanish()
				s.open(5, c.request).subscribe("other", 1)
				s.crash()
				c.between(s)
				watcher := s.open(5, persistent("watcher"))
				elapse(time.Duration(*c.request.Will.Props.WillDelayInterval) * time.Second)
				watcher.receive()
				elapse(10 * time.Second)
				if c.published {
					watcher.receive("will=gone q1")
				}
				s.crash()
				watcher = s.open(5, persistent("watcher"))
				elapse(3 * sweep)
				watcher.receive()
			})
		})
	}
}

func TestSessionOfACrashedServerIsStoredAsDisconnected(t *testing.T) {
	onSite(t, func(s *site) {
		s.open(4, persistent("c"))
		s.crash()
		s.visitor()
		elapse(time.Second)
		s.contains(s.last(sessions, "$MQTT.sess."+state.Hash("c")), `"disc"`)
	})
}

func TestWillThatWaitsForItsStreamOutlastsARestart(t *testing.T) {
	inEachCase(t, map[string]connect{
		"clean session": withWill(connect{ID: "c"}, 0), "endless session": withWill(persistent("c"), 0),
		"with a delay": withWill(persistent("c"), 1),
	}, func(s *site, request connect) {
		request.Will.Retain = true
		c := s.open(5, request)
		subjects := s.configOf(retained).Subjects
		s.update(retained, func(c *api.StreamConfig) { c.Subjects = []string{"elsewhere"} })
		c.vanish()
		elapse(2 * sweep)
		s.expectLog(`Unable to publish the will on "will"`)
		s.restart()
		s.update(retained, func(c *api.StreamConfig) { c.Subjects = subjects })
		s.visitor()
		elapse(10 * time.Second)
		s.visitor().subscribe("will", 1).receive("will=gone q1 retain")
	})
}

func TestWillIsNotPublishedAfterADisconnectWhoseEndWasNotStored(t *testing.T) {
	inEachCase(t, map[string]func(*site){
		"removal fails": func(s *site) { s.answer("STREAM.MSG.DELETE", refusal) },
		"store fails":   func(s *site) { s.refuseMessages(sessions) },
	}, func(s *site, fail func(*site)) {
		watcher := s.open(5, persistent("watcher")).subscribe("will", 1)
		clients := []*client{s.open(5, withWill(connect{ID: "a"}, 0)), s.open(5, withWill(persistent("b"), 0))}
		fail(s)
		for _, c := range clients {
			c.leave()
		}
		elapse(time.Second)
		s.update(sessions, func(c *api.StreamConfig) { c.MaxMsgSize = -1 })
		elapse(2 * sweep)
		watcher.receive()
		s.crash()
		watcher = s.open(5, persistent("watcher"))
		elapse(2 * sweep)
		watcher.receive()
	})
}
