package stantest

import (
	"database/sql"
	"encoding/json"
	"testing"

	"github.com/nats-io/stan.go/pb"
)

func TestALostMessageIsPassedOverAndDeliveredOnceItIsRepaired(t *testing.T) {
	onVirtualTime(t, testALostMessageIsPassedOverAndDeliveredOnceItIsRepaired)
}

func testALostMessageIsPassedOverAndDeliveredOnceItIsRepaired(t *testing.T) {
	f := newFixture(t, "sqlite", nil).start()
	r := f.raw("me")
	for _, data := range []string{"one", "two", "three"} {
		equal(t, "publish", r.errorOf(pubPrefix+"x", r.pubMsg("foo", data)), "")
	}
	var settings struct{ File string }
	must(t, json.Unmarshal([]byte(f.settings), &settings))
	replace := func(old, with string) {
		f.stop()
		db, err := sql.Open("sqlite", settings.File)
		must(t, err)
		_, err = db.Exec("UPDATE records SET payload = ? WHERE payload = ?", []byte(with), []byte(old))
		must(t, err)
		must(t, db.Close())
		f.start()
	}
	replace("two", "owt")
	s := r.subscribe(subRequest{
		DurableName: "d", StartPosition: pb.StartPosition_First, MaxInFlight: 1, AckWaitInSecs: 1,
	})
	seen := map[uint64]bool{}
	expect := func(want uint64) {
		t.Helper()
		m := s.next()
		for seen[m.Sequence] { // an acknowledgement may be late
			s.ack(m.Sequence)
			m = s.next()
		}
		equal(t, "sequence", m.Sequence, want)
		seen[want] = true
		s.ack(want)
	}
	expect(1)
	expect(3)
	replace("owt", "two")
	expect(2)
}
