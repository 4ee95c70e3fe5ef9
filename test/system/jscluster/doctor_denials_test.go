//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func withRestrictedSubscriber(s *alertSite) {
	s.edit("{user: app, password: app}",
		`{user: app, password: app}, {user: few, password: few, permissions {subscribe: "a.>"}}`)
}

// subscribeAsFew connects the restricted user, and subscribes to the subjects.
func (s *alertSite) subscribeAsFew(subjects ...string) *nats.Conn {
	nc := dial(s.t, s.last.URL(), "few", s.last.Dialer(),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})).nc
	s.subscribeTo(nc, subjects...)
	return nc
}

func (s *alertSite) subscribeTo(nc *nats.Conn, subjects ...string) {
	for _, subject := range subjects {
		_, err := nc.SubscribeSync(subject)
		check(s.t, err)
	}
	check(s.t, nc.Flush())
}

// expectWarning asks once, and wants one warning with the text in its name, summary or advice. For "" it wants none.
func (s *alertSite) expectWarning(text string) {
	s.t.Helper()
	r := s.diagnose()
	if text == "" && len(r.Findings) == 0 {
		return
	}
	if text == "" || !r.OK || len(r.Findings) != 1 || !strings.Contains(fmt.Sprint(r.Findings[0]), text) {
		s.t.Fatalf("want the warning %q, but doctor says %+v", text, r)
	}
}

func TestDoctorWarnsForAsLongAsAClientLacksADeniedSubscription(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, withRestrictedSubscriber)
		nc := s.subscribeAsFew("b.1", "b.2", "a.1")
		time.Sleep(10 * time.Minute)
		s.expectWarning(`"b.1"`)
		s.reload(`subscribe: "a.>"`, `subscribe: ">"`)
		s.expectWarning("reconnect the client")
		s.subscribeTo(nc, "b.1")
		s.expectWarning(`"b.2"`)
		s.subscribeTo(nc, "b.2")
		s.expectWarning("")
	})
}

func TestTheWarningOfDeniedSubscriptionsEndsWhenTheClientReconnects(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, withRestrictedSubscriber)
		var subjects []string
		for i := range 100 {
			subjects = append(subjects, fmt.Sprint("b.", i))
		}
		nc := s.subscribeAsFew(subjects...)
		s.reload(`subscribe: "a.>"`, `subscribe: ">"`)
		s.subscribeTo(nc, subjects[:99]...)
		s.expectWarning("reconnect the client")
		nc.Close()
		s.subscribeAsFew(subjects...)
		time.Sleep(time.Second)
		s.expectWarning("")
	})
}

func TestDoctorWarnsOfASubscriptionThatAReloadHasRemoved(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, withRestrictedSubscriber)
		s.subscribeAsFew("a.1")
		s.reload(`subscribe: "a.>"`, `subscribe: "b.>"`)
		time.Sleep(time.Second)
		s.expectWarning(`"a.1"`)
	})
}

func TestDoctorForgetsADeniedSubscriptionWhenTheClientUnsubscribes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, withRestrictedSubscriber)
		nc := s.subscribeAsFew()
		first, err := nc.SubscribeSync("b.1")
		check(t, err)
		second, err := nc.SubscribeSync("b.2")
		check(t, err)
		check(t, first.Unsubscribe())
		check(t, second.AutoUnsubscribe(1)) // it still waits for a message
		check(t, nc.Flush())
		s.expectWarning(`"b.2"`)
		check(t, second.Unsubscribe())
		check(t, nc.Flush())
		s.expectWarning("")
	})
}

func TestDoctorSaysWhenTheWarningOfDeniedClosedConnectionsEnds(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, func(s *alertSite) {
			withRestrictedSubscriber(s)
			s.edit(`subscribe: "a.>"`, `publish: "a.>"`)
		})
		for range 5 {
			nc := s.subscribeAsFew()
			check(t, nc.Publish("b.1", nil))
			check(t, nc.Flush())
			nc.Close()
		}
		time.Sleep(time.Second)
		s.reload(`publish: "a.>"`, `publish: ">"`)
		s.expectWarning("even then this warning ends only 5 minutes after the last denial")
		time.Sleep(5 * time.Minute)
		s.expectWarning("")
	})
}
