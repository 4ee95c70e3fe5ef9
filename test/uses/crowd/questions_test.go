//go:build integration

package crowd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const distance = 20 * time.Millisecond

func publishes(prefix string, n int) string {
	var text strings.Builder
	for i := range n {
		text.WriteString(wire.Pub(fmt.Sprint(prefix, i), ""))
	}
	return text.String()
}

func TestAConnectionsQuestionsAreAskedTogetherAndAppliedInOrder(t *testing.T) {
	withSite(t, "", func(t *testing.T, s *site) {
		s.set(time.Second/4, healthy)
		var operations strings.Builder
		for i := range 12 {
			room := fmt.Sprintf("room.%s.%d", []string{"open", "closed", "open"}[i%3], i)
			fmt.Fprintf(&operations, "SUB %s %d\r\n%s", room, i, wire.Pub(room, "hi"))
		}
		operations.WriteString("SUB room.mapped 99\r\n" + wire.Pub("room.alias", "hi"))
		run := func(user string) string {
			c := s.client(user)
			defer c.Close()
			c.Send(operations.String())
			c.Send("PING\r\n")
			var got string
			for op := c.Next(); op != "PONG\r\n"; op = c.Next() {
				got += op
			}
			return got
		}
		want, began := run("static"), time.Now()
		if got := run("ann"); got != want {
			t.Errorf("got\n%s\nwith static permissions:\n%s", got, want)
		}
		if took, asked := time.Since(began), s.questions(""); took > 4*time.Second || asked != 26 {
			t.Errorf("%d questions have taken %v, want 26 that run in pairs", asked, took)
		}
	})
}

func TestNothingIsAskedForADeviceThatHasGone(t *testing.T) {
	withSite(t, "", func(t *testing.T, s *site) {
		m := member{id: "d", user: "ann"}
		for i := range 100 {
			m.rooms = append(m.rooms, fmt.Sprint("room.", i))
		}
		d := mqtt.Open(t, mqttAddr, 5, m.connect(true))
		d.SubscribeAll(m.filters()...)
		d.Disconnect()
		time.Sleep(time.Second)
		s.set(time.Second/4, healthy)
		if device(5, 2*time.Second, nil)(s, m) == nil {
			t.Fatal("the device was meant to give up")
		}
		before := s.questions("")
		time.Sleep(time.Minute)
		if late := s.questions("") - before; late > allowedCalls {
			t.Errorf("%d questions after the device had gone", late)
		}
		s.set(0, healthy)
		d = mqtt.Open(t, mqttAddr, 5, m.connect(true))
		s.client("static").Send(wire.Pub("room.99", "the filter is kept"))
		d.Receive("room/99", "the filter is kept")
	})
}

func TestClientsThatFloodDoNotTakeAllCalls(t *testing.T) {
	for _, flooders := range []int{1, 5} {
		withSite(t, "", func(t *testing.T, s *site) {
			s.set(distance, healthy)
			for i := range flooders {
				s.client(fmt.Sprint("bot", i)).Send(publishes("room.", 2000))
			}
			for range 5 {
				time.Sleep(time.Second)
				if took := s.timeJoin("ann"); took > 3*distance {
					t.Errorf("beside %d flooders, a join takes %v", flooders, took)
				}
			}
			s.change(func() {
				if limit := min(flooders*allowedCalls/2+1, allowedCalls); s.peak > limit {
					t.Errorf("%d flooders: %d questions ran at once", flooders, s.peak)
				}
			})
		})
	}
}

func TestABotWithMoreRoomsThanRememberedAnswersIsNotAskedAboutEachMessage(t *testing.T) {
	for options, limit := range map[string]int{"": 2500, "max_answers: 6000": 0} {
		t.Run(options, func(t *testing.T) {
			withSite(t, options, func(t *testing.T, s *site) {
				c := s.client("bot")
				var asked []int
				for range 4 {
					s.set(0, healthy)
					c.Send(publishes("room.", 5000))
					c.Sync()
					asked = append(asked, s.questions(""))
				}
				if slices.Max(asked[1:]) > limit {
					t.Errorf("the questions of each round of 5,000 messages: %v", asked)
				}
			})
		})
	}
}

func TestQuestionsThatWaitAreAnsweredAfterAReload(t *testing.T) {
	withSite(t, "", func(t *testing.T, s *site) {
		s.set(distance, healthy)
		var conns []*wire.Conn
		for i := range 50 {
			conns = append(conns, s.client(fmt.Sprint("user", i)))
			conns[i].Send(publishes("room.", 20))
		}
		time.Sleep(time.Second)
		s.Settings.Config = strings.Replace(s.Settings.Config, "driver: rooms,", `driver: rooms, grace: "1m",`, 1)
		s.Reload()
		for _, c := range conns {
			c.Sync()
		}
	})
}

func TestAPublishDoesNotWaitForALaterOneThatHangs(t *testing.T) {
	withSite(t, "", func(t *testing.T, s *site) {
		s.set(distance, hanging)
		watcher := s.client("static")
		watcher.Send("SUB room.ok.> 1\r\n")
		watcher.Sync()
		for i := range 40 {
			c, began, count := s.client(fmt.Sprint("user", i)), time.Now(), 2+i%6
			c.Send(publishes("room.ok.", count) + publishes(fmt.Sprintf("room.bad.%d.", i), 4))
			for range count {
				watcher.Next()
			}
			if took := time.Since(began); took > time.Second {
				t.Fatalf("%d publishes take %v", count, took)
			}
			c.Close()
			time.Sleep(2500 * time.Millisecond)
		}
	})
}
