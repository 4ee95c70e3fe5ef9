//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// storeWords stores messages that consist of a word each.
func (c *client) storeWords(subject, words string) {
	c.t.Helper()
	for word := range strings.FieldsSeq(words) {
		_, err := c.tryPublish(subject, word)
		check(c.t, err)
	}
}

// expectWords waits until a stream has as many messages as there are words, and compares them.
func (c *client) expectWords(stream, words string) {
	c.t.Helper()
	want := strings.Fields(words)
	complete := func(i *api.StreamInfo) bool { return i.State.Messages >= uint64(len(want)) }
	state := c.awaitInfo(stream, words, complete).State
	var got []string
	for seq := state.FirstSeq; seq <= state.LastSeq; seq++ {
		var r api.MsgGetResponse
		c.must("STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq), &r)
		got = append(got, string(r.Message.Data))
		seq = r.Message.Seq
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s has %q, want %q", stream, got, want)
	}
}

func (c *client) createCopy(name, server, upstream string) {
	c.t.Helper()
	c.must("STREAM.CREATE."+name, `{"name":"`+name+`",`+upstream+on(server)+`}`, nil)
}

func (c *client) awaitStoppedMirror(stream string, first uint64) {
	c.t.Helper()
	text := fmt.Sprintf("new messages from sequence %d on", first)
	c.awaitInfo(stream, text, func(i *api.StreamInfo) bool {
		return i.Mirror != nil && i.Mirror.Error != nil && strings.Contains(i.Mirror.Error.Description, text)
	})
}

// restoreOlderOrigin restores S with the messages a and b, and its copy C on another server with c and d too.
func restoreOlderOrigin(t *testing.T, retention string, createCopy func(*client)) (*cluster, *client) {
	t.Helper()
	c := startCluster(t, 3)
	app := connect(t, c.Servers[2], "app")
	app.create("S", 1, on("n1")+`,"retention":"`+retention+`"`)
	app.storeWords("S.x", "a b")
	createCopy(app)
	app.awaitInfo("C", "contact", func(i *api.StreamInfo) bool {
		return i.Mirror != nil && i.Mirror.Active >= 0 || len(i.Sources) > 0 && i.Sources[0].Active >= 0
	})
	older := backupOf(t, c.Servers[0])
	app = c.restartTogether(c.Servers[0])
	app.storeWords("S.x", "c d")
	app.awaitInfo("C", "d", func(i *api.StreamInfo) bool {
		return i.Mirror != nil && i.State.LastSeq == 4 || len(i.Sources) > 0 && i.Sources[0].Seq == 4
	})
	c.newMachines(3, older, backupOf(t, c.Servers[1]))
	return c, connect(t, c.start().Servers[2], "app")
}

func TestSourceFollowsAnOriginFromAnOlderBackup(t *testing.T) {
	for name, test := range map[string]struct{ retention, source, want string }{
		"limits":     {"limits", `"filter_subject":"S.x"`, "a b c d e f g"},
		"work queue": {"workqueue", `"filter_subject":"S.x"`, "a b c d e f g"},
		"its own consumer": {
			"limits", `"consumer":{"name":"own","deliver_subject":"own"}`, "a b c d other e f g",
		},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := restoreOlderOrigin(t, test.retention, func(app *client) {
					if strings.Contains(test.source, "consumer") {
						app.must("CONSUMER.CREATE.S.own", `{"stream_name":"S","config":{"durable_name":"own",`+
							`"deliver_subject":"own","ack_policy":"flow_control"}}`, nil)
					}
					app.createCopy("C", "n2", `"sources":[{"name":"S",`+test.source+`}]`)
				})
				c.Servers[1].Stop() // the origin passes the source's position meanwhile
				app.storeWords("S.y", "other")
				app.storeWords("S.x", "e f")
				c.Servers[1].Start()
				c.Servers[1].Log.Await("so the source continues with its first new message")
				app = c.restartTogether(c.Servers...)
				app.storeWords("S.x", "g")
				app.expectWords("C", test.want)
				doctorOf(t, c.Servers[0]).awaitWell()
			})
		})
	}
}

func TestMirrorOfAnOriginFromAnOlderBackupStopsAndItsAdviceWorks(t *testing.T) {
	for retention, remedy := range map[string]struct{ verb, config, want string }{
		"limits":    {"CREATE", `"mirror":{"name":"S"}`, "a b e f g"},
		"workqueue": {"UPDATE", `"sources":[{"name":"S","opt_start_seq":3}]`, "a b c d e f g"},
	} {
		t.Run(retention, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := restoreOlderOrigin(t, retention, func(app *client) {
					app.createCopy("C", "n2", `"mirror":{"name":"S"}`)
				})
				d := doctorOf(t, c.Servers[0])
				d.awaitWell() // no sequence is used again yet
				app.storeWords("S.x", "e")
				app.awaitStoppedMirror("C", 3)
				c.Servers[1].Log.Await("Mirroring has stopped")
				app.storeWords("S.x", "f g")
				app = c.restartTogether(c.Servers[1])
				d.await("APP/C", "has stopped mirroring", "create it again", "opt_start_seq 3")
				time.Sleep(time.Minute)
				app.expectWords("C", "a b c d")
				if remedy.verb == "CREATE" {
					app.must("STREAM.DELETE.C", "", nil)
				}
				app.must("STREAM."+remedy.verb+".C", `{"name":"C",`+remedy.config+`}`, nil)
				app.expectWords("C", remedy.want)
				d.awaitWell()
			})
		})
	}
}

func TestMirrorThatHasOnlySkippedNoticesARecreatedOrigin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlone(t)
		app := connect(t, s, "app")
		app.must("STREAM.CREATE.S", streamConfig("S", 1, `,"first_seq":10`), nil)
		app.must("STREAM.CREATE.C", `{"name":"C","mirror":{"name":"S"}}`, nil)
		app.awaitInfo("C", "its start", func(i *api.StreamInfo) bool { return i.State.LastSeq == 9 })
		app.must("STREAM.DELETE.S", "", nil)
		app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		app.storeWords("S.x", "a")
		app.awaitStoppedMirror("C", 1)
		app.must("STREAM.PURGE.S", "", nil)
		s.Log.Await("Mirroring continues without the messages")
		doctorOf(t, s).awaitWell()
	})
}

func TestStoppedMirrorAnswersNoDirectGetsForItsOrigin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 1, `,"allow_direct":true`)
		app.must("STREAM.CREATE.C", `{"name":"C","num_replicas":3,"mirror":{"name":"S"}}`, nil)
		app.storeWords("S.x", "old")
		app.expectWords("C", "old")
		time.Sleep(10 * time.Second)
		app.must("STREAM.DELETE.S", "", nil)
		app.create("S", 1, `,"allow_direct":true`)
		app.storeWords("S.x", "new")
		app.awaitStoppedMirror("C", 1)
		time.Sleep(10 * time.Second)
		for _, s := range slices.Repeat(c.Servers, 5) {
			if got := connect(t, s, "app").request("$JS.API.DIRECT.GET.S", `{"seq":1}`); got != "new" {
				t.Fatalf("%s answers %q", s.Name, got)
			}
		}
	})
}

func TestCopiesTakeNoRemovedMessagesOrNewLeadersForARewind(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 3, "")
		app.createCopy("M", "n2", `"mirror":{"name":"S","filter_subject":"S.x"}`)
		app.createCopy("C", "n2", `"sources":[{"name":"S","filter_subject":"S.x"}]`)
		var words string
		step := func(word string, s *testcluster.Server, change func()) {
			s.Stop()
			app.storeWords("S.y", "not-"+word)
			change()
			app.storeWords("S.x", word)
			s.Start()
			c.awaitHealthy()
			words += " " + word
			app.expectWords("M", words)
			app.expectWords("C", words)
		}
		step("a", c.Servers[1], func() {})
		step("b", c.Servers[1], func() { app.must("STREAM.PURGE.S", "", nil) })
		step("c", c.Servers[2], func() {})
		if n := c.logged("sequences again"); n > 0 {
			t.Errorf("%d alarms", n)
		}
	})
}

// proxyWithoutTimeSearch serves the API under the prefix PROXY, and fails to create consumers that start by time.
func (c *client) proxyWithoutTimeSearch() {
	c.t.Helper()
	_, err := c.Conn().Subscribe("PROXY.>", func(m *nats.Msg) {
		if strings.Contains(string(m.Data), "by_start_time") {
			_ = m.Respond([]byte(`{"error":{"code":500,"err_code":10012,"description":"unavailable"}}`))
			return
		}
		_ = c.Conn().PublishRequest("$JS.API"+strings.TrimPrefix(m.Subject, "PROXY"), m.Reply, m.Data)
	})
	check(c.t, err)
}

func TestMirrorResumesWithAWarningIfItsOriginCannotSearchByTime(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlone(t)
		app := connect(t, s, "app")
		app.proxyWithoutTimeSearch()
		app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		app.must("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S","external":{"api":"PROXY"}}}`, nil)
		app.storeWords("S.x", "a")
		app.expectWords("M", "a")
		s.Stop()
		s.Start()
		app = connect(t, s, "app")
		app.proxyWithoutTimeSearch()
		app.storeWords("S.x", "b")
		app.expectWords("M", "a b")
		s.Log.Await("Copying continues without a check")
	})
}
