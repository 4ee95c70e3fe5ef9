//go:build integration

package streams

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestNamesAndLists(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #57 subject filter selects streams", func(t *testing.T) {
		c := c.in(t)
		c.create("F1", `"subjects":["f.*.x"]`)
		c.create("F2", `"subjects":["g"]`)
		c.done("STREAM.NAMES", `{"subject":"f.a.*"}`).has("streams", `["F1"]`, "total", "1")
		c.done("STREAM.NAMES", `{"subject":"none"}`).has("streams", "null", "total", "0")
		c.done("STREAM.LIST", `{"subject":"none"}`).has("streams", "[]")
	})
	t.Run("spec 05 #56 names and list are sorted and paged", func(t *testing.T) {
		c := c.in(t)
		const many = 1026
		for i := range many - 2 {
			c.create(fmt.Sprintf("N%04d", i), `"storage":"memory"`)
		}
		first := c.done("STREAM.NAMES", "")
		first.has("total", "1026", "offset", "0", "limit", "1024")
		if names := first.get("streams"); !strings.HasPrefix(names, `["F1","F2","N0000","N0001"`) || strings.Count(names, ",") != 1023 {
			t.Errorf("%.100s, %d", names, strings.Count(names, ","))
		}
		c.done("STREAM.NAMES", `{"offset":1024}`).has("streams", `["N1022","N1023"]`, "offset", "1024")
		c.done("STREAM.NAMES", `{"offset":5000}`).has("streams", "null", "offset", "1026", "total", "1026")
		c.done("STREAM.NAMES", `{"offset":-1}`).has("offset", "0")
		c.done("STREAM.LIST", "").has("total", "1026", "limit", "256")
	})
}

func TestStreamCalls(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #58 only info has a cluster block", func(t *testing.T) {
		c := c.in(t)
		c.create("S", "").has("cluster", "")
		c.done("STREAM.INFO.S", "").has("cluster", `{"leader":"n1"}`, "total", "0", "offset", "0", "limit", "0", "alternates", "")
		c.done("STREAM.UPDATE.S", `{"name":"S"}`).has("cluster", "", "did_create", "")
		if list := c.done("STREAM.LIST", "").get("streams"); contains(list, "cluster") {
			t.Error(list)
		}
	})
	t.Run("spec 05 #59 subjects_filter lists subject counts", func(t *testing.T) {
		c := c.in(t)
		c.create("SUBJ", `"subjects":["u.*"]`)
		for _, name := range []string{"u.c", "u.a", "u.b", "u.a"} {
			c.stored(name, "")
		}
		c.done("STREAM.INFO.SUBJ", `{"subjects_filter":">"}`).has("state/subjects", `{"u.a":2,"u.b":1,"u.c":1}`, "total", "3", "limit", "100000", "state/num_subjects", "3")
		c.done("STREAM.INFO.SUBJ", `{"subjects_filter":"u.*","offset":1}`).has("state/subjects", `{"u.b":1,"u.c":1}`, "total", "3", "offset", "1")
		c.done("STREAM.INFO.SUBJ", `{"subjects_filter":"u.x"}`).has("state/subjects", "", "total", "0", "limit", "0")
		c.done("STREAM.INFO.SUBJ", `{"subjects_filter":">","offset":9}`).has("state/subjects", "", "total", "3")
	})
	t.Run("spec 05 #60 deleted_details lists interior deletes", func(t *testing.T) {
		c := c.in(t)
		c.create("DEL", "")
		for range 6 {
			c.stored("DEL", "")
		}
		for _, seq := range []string{"1", "3", "5"} {
			c.done("STREAM.MSG.DELETE.DEL", `{"seq":`+seq+`}`).has("success", "true")
		}
		c.done("STREAM.INFO.DEL", `{"deleted_details":true}`).has("state/deleted", "[3,5]", "state/num_deleted", "2", "state/first_seq", "2")
		c.done("STREAM.INFO.DEL", "").has("state/deleted", "", "state/num_deleted", "2")
	})
	t.Run("spec 05 #61 first and last sequence of empty streams", func(t *testing.T) {
		c := c.in(t)
		c.create("NEW", "").has("state/first_seq", "0", "state/last_seq", "0")
		c.create("FIRST", `"first_seq":100`).has("state/first_seq", "100", "state/last_seq", "99")
		if seq := c.stored("FIRST", ""); seq != "100" {
			t.Errorf("the first sequence is %s", seq)
		}
		c.stored("NEW", "")
		c.done("STREAM.PURGE.NEW", "").has("purged", "1", "success", "true")
		c.done("STREAM.INFO.NEW", "").has("state/first_seq", "2", "state/last_seq", "1", "state/messages", "0", "state/first_ts", "0001-01-01T00:00:00Z")
		if last := c.done("STREAM.INFO.NEW", "").get("state/last_ts"); strings.HasPrefix(last, "0001") {
			t.Error("the last time is forgotten")
		}
	})
	t.Run("spec 05 #62 purge by sequence and keep and filter", func(t *testing.T) {
		c := c.in(t)
		for i, test := range []struct{ body, purged, left string }{
			{`{"seq":3}`, "2", "[3 4 5 6]"}, {`{"seq":1}`, "0", "[1 2 3 4 5 6]"}, {`{"keep":2}`, "4", "[5 6]"},
			{`{"filter":"p.a.*"}`, "3", "[2 4 6]"}, {`{"filter":"p.a.1","seq":5}`, "2", "[2 4 5 6]"}, {`{"filter":"p.a.1","keep":1}`, "2", "[2 4 5 6]"},
			{`{"filter":">"}`, "6", "[]"},
		} {
			name := fmt.Sprintf("P%d", i)
			c.create(name, `"subjects":["p.>"]`)
			for k := range 6 {
				c.stored([]string{"p.a.1", "p.b"}[k%2], "")
			}
			c.done("STREAM.PURGE."+name, test.body).has("purged", test.purged)
			var left []int
			for seq := 1; seq <= 6; seq++ {
				if c.call("STREAM.MSG.GET."+name, fmt.Sprintf(`{"seq":%d}`, seq)).get("error") == "" {
					left = append(left, seq)
				}
			}
			if fmt.Sprint(left) != test.left {
				t.Errorf("%s leaves %v, want %s", test.body, left, test.left)
			}
			c.done("STREAM.DELETE."+name, "")
		}
		c.create("P", "")
		c.refused("STREAM.PURGE.P", `{"seq":2,"keep":1}`, 10003, "bad request")
	})
	t.Run("spec 05 #63 purge beyond the end advances the sequence", func(t *testing.T) {
		c := c.in(t)
		c.create("FAR", "")
		for range 10 {
			c.stored("FAR", "")
		}
		c.done("STREAM.PURGE.FAR", `{"seq":50}`).has("purged", "10")
		c.done("STREAM.INFO.FAR", "").has("state/first_seq", "50", "state/last_seq", "49")
		if seq := c.stored("FAR", ""); seq != "50" {
			t.Errorf("the next message is %s", seq)
		}
	})
	t.Run("spec 05 #64 deny_purge and deny_delete", func(t *testing.T) {
		c := c.in(t)
		c.create("DENY", `"deny_purge":true,"deny_delete":true`)
		c.stored("DENY", "")
		c.refused("STREAM.PURGE.DENY", "", 10110, "stream purge not permitted")
		c.refused("STREAM.MSG.DELETE.DENY", `{"seq":1}`, 10057, "message delete not permitted")
	})
	t.Run("spec 05 #67 deleting a deleted message fails", func(t *testing.T) {
		c := c.in(t)
		for _, kind := range []string{"file", "memory"} {
			name := "GONE" + kind
			c.create(name, `"storage":"`+kind+`"`)
			for range 3 {
				c.stored(name, "")
			}
			c.done("STREAM.MSG.DELETE."+name, `{"seq":2,"no_erase":true}`)
			c.refused("STREAM.MSG.DELETE."+name, `{"seq":2}`, 10043, "sequence 2 not found")
		}
		c.refused("STREAM.MSG.DELETE.GONEfile", `{"seq":9}`, 10057, "stream store EOF")
		c.refused("STREAM.MSG.DELETE.GONEmemory", `{"seq":9}`, 10043, "sequence 9 not found")
		c.done("STREAM.MSG.DELETE.GONEfile", `{"seq":1}`)
		c.refused("STREAM.MSG.DELETE.GONEfile", `{"seq":1}`, 10057, "no message found")
	})
}

func TestMessageGet(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("G", `"subjects":["g.*"]`)
	c.stored("g.a", "one", "A: b")
	middle := time.Now().UTC().Format(time.RFC3339Nano)
	c.stored("g.b", "two")
	c.stored("g.a", "")
	t.Run("spec 05 #65 message get variants and conflicts", func(t *testing.T) {
		c := c.in(t)
		for body, seq := range map[string]string{
			`{"seq":1}`: "1", `{"last_by_subj":"g.a"}`: "3", `{"last_by_subj":"g.*"}`: "3", `{"last_by_subj":"g.b"}`: "2",
			`{"next_by_subj":"g.b"}`: "2", `{"next_by_subj":"g.*","seq":2}`: "2", `{"next_by_subj":"g.a","seq":2}`: "3",
			`{"start_time":"` + middle + `"}`: "2", `{"start_time":"` + middle + `","next_by_subj":"g.a"}`: "3",
			`{"seq":2,"multi_last":["x"],"up_to_seq":1}`: "2",
		} {
			c.done("STREAM.MSG.GET.G", body).has("message/seq", seq)
		}
		header := base64.StdEncoding.EncodeToString([]byte("NATS/1.0\r\nA: b\r\n\r\n"))
		c.done("STREAM.MSG.GET.G", `{"seq":1}`).has("message/hdrs", header, "message/data", "b25l", "message/subject", "g.a")
		c.done("STREAM.MSG.GET.G", `{"seq":1,"no_hdr":true}`).has("message/hdrs", "", "message/data", "b25l")
		for _, body := range []string{
			`{"no_hdr":true}`, `{"seq":1,"last_by_subj":"g.a"}`, `{"seq":1,"start_time":"` + middle + `"}`, `{"start_time":"` + middle + `","last_by_subj":"g.a"}`,
			`{"last_by_subj":"g.a","next_by_subj":"g.a"}`, `{"seq":1,"batch":1}`, `{"seq":1,"max_bytes":1}`,
		} {
			c.refused("STREAM.MSG.GET.G", body, 10003, "bad request")
		}
		for _, body := range []string{`{"seq":4}`, `{"last_by_subj":"g.x"}`, `{"next_by_subj":"g.b","seq":3}`, `{"start_time":"2999-01-01T00:00:00Z"}`} {
			c.refused("STREAM.MSG.GET.G", body, 10037, "no message found")
		}
	})
	t.Run("spec 05 #66 empty payload has no data key", func(t *testing.T) {
		if d := c.in(t).done("STREAM.MSG.GET.G", `{"seq":3}`); contains(d.text, `"data"`) {
			t.Error(d.text)
		}
	})
}

func TestSubjectsBeyondOnePage(t *testing.T) {
	t.Parallel()
	const page = 100_000
	c := serve(t)
	c.create("S", `"subjects":["s.*"],"storage":"memory"`)
	for i := range page + 1 {
		if subject := fmt.Sprintf("s.%06d", i); i%1000 == 0 {
			c.stored(subject, "")
		} else {
			check(t, c.Publish(subject, nil))
		}
	}
	if got := strings.Count(c.call("STREAM.INFO.S", `{"subjects_filter":">"}`).get("state/subjects"), ":"); got != page {
		t.Errorf("%d subjects on the first page", got)
	}
	c.done("STREAM.INFO.S", `{"subjects_filter":">","offset":100000}`).has("total", "100001", "state/subjects", `{"s.100000":1}`)
}
