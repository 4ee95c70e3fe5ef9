package differential

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestAWidenedFilterKeepsTheUnacknowledgedMessages(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		shop.stream("K", "")
		shop.send("k.1", "")
		policies := map[string]string{
			"new": `"new"`, "last": `"last"`,
			"time": fmt.Sprintf(`"by_start_time","opt_start_time":%q`, time.Now().UTC().Format(time.RFC3339Nano)),
		}
		setFilters := func(filter string) {
			for name, policy := range policies {
				shop.consumer("K", name, fmt.Sprintf(`,"deliver_policy":%s,"filter_subject":%q`, policy, filter))
			}
		}
		setFilters("k.1")
		for i := range 5 {
			shop.send(fmt.Sprint("k.", 1+i%2), "")
		}
		for name := range policies {
			shop.fetch("K", name, leave, leave, leave)
		}
		setFilters("k.*")
		migrate(t, "cutover --yes", m.as("shop"), 0)
		moved.requireNext("K", "new", 2, 3, 4, 5, 6)
		moved.requireNext("K", "time", 2, 3, 4, 5, 6)
		moved.requireNext("K", "last", 1, 2, 3, 4, 5, 6)
	})
}

func TestAUsersPauseEndsOnlyOnTheOpenSide(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		if m.minor() == 10 {
			t.Skip("the old side cannot pause consumers")
		}
		shop, moved := m.tenants("shop")
		shop.stream("J", "")
		shop.publish("j", 1)
		pause := func(name string, d time.Duration) string {
			until := time.Now().Add(d).UTC().Format(time.RFC3339Nano)
			shop.consumer("J", name, fmt.Sprintf(`,"pause_until":%q`, until))
			return until
		}
		until := pause("long", time.Hour)
		requireDeadline := func(side tenant) {
			if got := field(side.api("CONSUMER.INFO.J.long", ""), "config", "pause_until"); got != until {
				t.Errorf("paused until %v, want %v", got, until)
			}
		}
		pause("brief", 2*time.Second)
		migrate(t, "cutover --yes", m.as("shop"), 0)
		migrate(t, "cutover --yes", m.as("shop"), 0, "open already")
		requireDeadline(moved)
		moved.requireNext("J", "brief", 1)
		if info := shop.api("CONSUMER.INFO.J.brief", ""); field(info, "paused") != true {
			t.Errorf("the old side has resumed: %s", encode(info))
		}
		migrate(t, "rollback", m.as("shop"), 0)
		requireDeadline(shop)
		shop.requireNext("J", "brief", 1)
	})
}

func TestCutoverRefusesToDropMessagesOfAnEarlierFilter(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		shop, moved := m.tenants("shop")
		shop.stream("K", "")
		shop.send("k.1", "")
		shop.sendAll("k.2", "2 3")
		shop.consumer("K", "narrowed", `,"filter_subject":"k.*"`)
		shop.consumer("K", "widened", `,"deliver_policy":"last","filter_subject":"k.1"`)
		shop.consumer("K", "unchanged", `,"filter_subject":"k.1"`)
		shop.send("k.1", "")
		for _, name := range []string{"narrowed", "widened", "unchanged"} {
			shop.fetch("K", name, leave, leave)
		}
		shop.consumer("K", "narrowed", `,"filter_subject":"k.1"`)
		shop.consumer("K", "widened", `,"deliver_policy":"last","filter_subject":"k.*"`)
		const reopened = "The old side is open again"
		migrate(t, "cutover --yes --ignore widened", m.as("shop"), 1, `"narrowed" has unacknowledged`, reopened)
		migrate(t, "cutover --yes --ignore narrowed", m.as("shop"), 1, `"widened" got its first message`, reopened)
		for _, delivery := range []string{"narrowed.1.2.2", "widened.1.1.1"} {
			_, err := shop.nc.Request("$JS.ACK.K."+delivery+".0.0", []byte(ack), server.Patience)
			shop.must(err)
		}
		migrate(t, "cutover --yes", m.as("shop"), 0, "match their present filters")
		moved.requireNext("K", "narrowed", 1, 4)
		moved.requireNext("K", "unchanged", 1, 4)
	})
}
