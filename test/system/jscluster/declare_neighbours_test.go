//go:build integration

package jscluster

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// onOneAndThree runs a test with a single server and with a cluster.
func onOneAndThree(t *testing.T, test func(t *testing.T, size int)) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { test(t, size) })
		})
	}
}

// filteredConsumers declares the consumers c0, c1 and so on, each for one subject below a prefix.
func filteredConsumers(prefix string, n int) string {
	var list []string
	for i := range n {
		list = append(list, fmt.Sprintf(`{ name: c%d, filter_subject: "%s.%[1]d" }`, i, prefix))
	}
	return "consumers: [" + strings.Join(list, ", ") + "]"
}

func (c *client) fillSubjects(prefix string, subjects, messages int) {
	c.t.Helper()
	for i := range messages {
		_, err := c.tryPublish(fmt.Sprint(prefix, ".", i%subjects), fmt.Sprint(i))
		check(c.t, err)
	}
}

func (c *client) expectNoStreamOn(subject string) {
	c.t.Helper()
	if m, err := c.nc.Request(subject, nil, testcluster.Patience); !errors.Is(err, nats.ErrNoResponders) {
		c.t.Fatalf("a publish on %s: %v, %v", subject, m, err)
	}
}

func TestInterestStreamCopiesNothingBeforeItsDeclaredConsumersExist(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		const consumers, messages = 10, 100
		c := startDeclaring(t, size, declaredS(""))
		app := connect(t, c.Servers[0], "app")
		app.fillSubjects("S", consumers, messages)
		redeclare(fmt.Sprintf(`streams: [
			{ account: APP, name: SOURCED, retention: interest, replicas: %d, sources: [{ name: S }], %s }
			{ account: APP, name: MIRROR, retention: interest, replicas: %[1]d, mirror { name: S }, %[2]s }]`,
			size, filteredConsumers("S", consumers)), c.Servers...)
		doctorOf(t, c.Servers[0]).awaitDeclared()
		app.awaitMessages("SOURCED", messages)
		app.awaitMessages("MIRROR", messages)
	})
}

// The stream is as its creator leaves it when it dies before the consumers.
func TestStreamWithoutItsConsumersStaysClosedUntilAServerCompletesIt(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		c := startDeclaring(t, size, "")
		app := connect(t, c.Servers[0], "app")
		app.create("ORIGIN", 1, "")
		app.publish("ORIGIN", 1, 3)
		const fields = `,"retention":"interest","sources":[{"name":"ORIGIN","subject_transforms":[` +
			`{"src":"ORIGIN.x","dest":"S.1"}]}]`
		app.create("S", size, fields+`,"metadata":{"trellis.awaits":"c0 c1"}`)
		app.must("STREAM.UPDATE.S", streamConfig("S", size, fields), nil)
		for _, s := range c.Servers {
			s.Stop()
		}
		for _, s := range c.Servers {
			s.Start()
		}
		app = connect(t, c.Servers[0], "app")
		stale, err := json.Marshal(app.settled("S").Config)
		check(t, err)
		app.expectNoStreamOn("S.0")
		doctorOf(t, c.Servers[0]).await("jetstream:APP/S takes no messages", "trellis.awaits=")

		last := c.Servers[size-1]
		redeclare(declaredS("retention: interest, "+filteredConsumers("S", 1)), last)
		doctorOf(t, last).awaitDeclared("APP/S held", "c1")
		time.Sleep(time.Minute) // in which an open stream would copy its source
		app.expectNoStreamOn("S.0")
		redeclare(declaredS("retention: interest, "+filteredConsumers("S", 2)), last)
		app.awaitMessages("S", 3)

		app.must("STREAM.UPDATE.S", string(stale), nil)
		app.fillSubjects("S", 2, 8)
		app.awaitMessages("S", 3+8)
	})
}

func TestRefusedConsumerClosesOnlyAStreamThatWouldLoseItsMessages(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		streams := func(consumers int) string {
			return fmt.Sprintf(`streams: [
				{ account: APP, name: S, subjects: "S.>", retention: interest, max_consumers: 1, %s }
				{ account: APP, name: L, subjects: "L.>", max_consumers: 1, %s }]`,
				filteredConsumers("S", consumers), filteredConsumers("L", consumers))
		}
		s := startDeclaring(t, 1, streams(2)).Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		d.awaitDeclared("APP/S closed", "c1")
		d.applyDeclared(true, false)
		app.expectNoStreamOn("S.0")
		app.publish("L", 1, 1)

		redeclare(streams(1), s)
		d.applyDeclared(false, false)
		d.applyDeclared(true, true)
		app.fillSubjects("S", 1, 1)
	})
}

func TestNewConsumerPrecedesTheNewSourceOfAnInterestStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const consumers, messages = 10, 100
		stream := func(fields string) string {
			return `streams: [{ account: APP, name: I, subjects: i, retention: interest, ` + fields + " }]"
		}
		s := startDeclaring(t, 1, stream("")).Servers[0]
		app := connect(t, s, "app")
		app.create("S", 1, "")
		app.fillSubjects("S", consumers, messages)
		requests := app.subscribe("$JS.API.>")
		redeclare(stream("sources: [{ name: S }], "+filteredConsumers("S", consumers)), s)
		created := 0
		for m := app.next(requests); m.Subject != "$JS.API.STREAM.UPDATE.I"; m = app.next(requests) {
			if strings.HasPrefix(m.Subject, "$JS.API.CONSUMER.CREATE.I.") {
				created++
			}
		}
		if created != consumers {
			t.Errorf("the update follows %d of %d consumers", created, consumers)
		}
		app.awaitMessages("I", messages)
	})
}

func TestInterestStreamTakesNoNewSubjectWhileItsConsumerIsHeldOrRefused(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		stream := func(subjects, consumers string) string {
			return fmt.Sprintf(`streams: [{ account: APP, name: I, retention: interest, max_consumers: 1
				subjects: [%s], consumers: [%s] }]`, subjects, consumers)
		}
		c := startDeclaring(t, size, stream("a", "{ name: c, filter_subject: a }"))
		app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
		for _, consumers := range []string{
			"{ name: c, filter_subject: a }, { name: refused, filter_subject: b }",
			"{ name: c, filter_subjects: [a, b] }",
		} {
			redeclare(stream("a, b", consumers), c.Servers...)
			d.applyDeclared(strings.Contains(consumers, "refused"), false)
			d.awaitDeclared("APP/I held", "these consumers")
			app.expectNoStreamOn("b")
		}
		d.applyDeclared(true, true)
		_, err := app.tryPublish("b", "1")
		check(t, err)
		app.awaitMessages("I", 1)
	})
}

func TestOneEditMakesRoomForConsumersAndBringsTheirMessages(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		const consumers, messages = 5, 50
		stream := func(n int, fields string) string {
			return fmt.Sprintf(`streams: [{ account: APP, name: I, subjects: i, retention: interest
				max_consumers: %d, %s, %s }]`, n, filteredConsumers("S", n), fields)
		}
		c := startDeclaring(t, size, stream(1, "replicas: 1"))
		app := connect(t, c.Servers[0], "app")
		app.create("S", 1, "")
		app.fillSubjects("S", consumers, messages)
		redeclare(stream(consumers, fmt.Sprint("sources: [{ name: S }], replicas: ", size)), c.Servers...)
		doctorOf(t, c.Servers[0]).awaitDeclared()
		app.awaitMessages("I", messages)
	})
}

func TestFilterThatWasChangedByHandHoldsANewSubject(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		stream := func(subjects string) string {
			return `streams: [{ account: APP, name: I, retention: interest, subjects: ` + subjects +
				`, consumers: [{ name: c, filter_subjects: [a, b] }] }]`
		}
		s := startDeclaring(t, 1, stream("a")).Servers[0]
		app := connect(t, s, "app")
		app.must("CONSUMER.CREATE.I.c",
			`{"stream_name":"I","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"a"}}`, nil)
		redeclare(stream("[a, b]"), s)
		doctorOf(t, s).awaitDeclared("APP/I held", "these consumers")
		app.expectNoStreamOn("b")
	})
}

func TestRolloutOfARemedyFailsNoReload(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		limited := func(n int) string {
			return declaredS(fmt.Sprintf("max_consumers: %d, %s", n, filteredConsumers("S", 2)))
		}
		c := startDeclaring(t, 3, declaredS("max_consumers: 1, "+filteredConsumers("S", 1)))
		if report := reloadWith(t, limited(1), c.Servers...); len(report.Failures) != 1 {
			t.Fatalf("the reload reports %+v", report)
		}
		for _, s := range c.Servers {
			if report := reloadWith(t, limited(2), s); len(report.Failures) > 0 {
				t.Errorf("the reload of %s reports %q", s.Name, report.Failures)
			}
		}
	})
}

func TestRemovalOfADeclaredMirrorIsHeld(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startDeclaring(t, 1, `streams: [{ account: APP, name: M, mirror { name: S } }]`).Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		redeclare(`streams: [{ account: APP, name: M }]`, s)
		d.awaitDeclared("APP/M held", "mirror", "cannot be undone")
		d.applyDeclared(false, false)
		if app.info("M").Config.Mirror == nil {
			t.Fatal("the mirror is gone")
		}
		d.applyDeclared(true, true)
	})
}

func streamsOn(subjects ...string) string {
	var list []string
	for i, names := range subjects {
		list = append(list, fmt.Sprintf(`{ account: APP, name: S%d, subjects: [%s] }`, i, names))
	}
	return "streams: [" + strings.Join(list, ", ") + "]"
}

func TestDeclaredStreamsExchangeTheirSubjects(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		c := startDeclaring(t, size, streamsOn(`a`, `b`, `c`))
		d := doctorOf(t, c.Servers[0])
		for _, subjects := range [][]string{
			{`b`, `a`, `c`}, {`a`, `c`, `b`}, {`"x.>", a`, `"y.>"`, `b`}, {`"y.1", "x.1"`, `"x.2", b`, `a`},
		} {
			redeclare(streamsOn(subjects...), c.Servers...)
			d.awaitDeclared()
		}
	})
}

func TestStreamKeepsItsSubjectsWhileAnExchangeCannotSucceed(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startDeclaring(t, 1, streamsOn(`a`, `b`)).Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		app.create("FOREIGN", 1, "")
		redeclare(streamsOn(`b`, `a, "FOREIGN.x"`), s)
		d.applyDeclared(true, false)
		for stream, subject := range map[string]string{"S0": "a", "S1": "b"} {
			d.awaitDeclared("APP/"+stream+" failed", "overlap")
			if got := app.info(stream).Config.Subjects; !slices.Equal(got, []string{subject}) {
				t.Errorf("%s has the subjects %q", stream, got)
			}
		}
	})
}

func TestStreamsKeepTheirSubjectsIfAnotherPartOfAnExchangeIsRefused(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		limited := func(size, streams string) string {
			return strings.Replace(streams, "name: S0", "name: S0, max_bytes: "+size, 1)
		}
		c := startDeclaring(t, size, limited("1MB", streamsOn(`a`, `b`)))
		app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
		const renaming = "name: S1, subject_transform { src: a, dest: z }"
		redeclare(strings.Replace(limited("1000TB", streamsOn(`b`, `a`)), "name: S1", renaming, 1), c.Servers...)
		d.applyDeclared(true, false)
		d.awaitDeclared("APP/S0 failed", "insufficient")
		time.Sleep(time.Minute)
		if got := app.info("S1").Config.SubjectTransform; got != nil {
			t.Errorf("S1 has the transform %+v", got)
		}
		for stream, subject := range map[string]string{"S0": "a", "S1": "b"} {
			if got := app.info(stream).Config.Subjects; !slices.Equal(got, []string{subject}) {
				t.Errorf("%s has the subjects %q", stream, got)
			}
		}
		redeclare(limited("1MB", streamsOn(`a`, `b`)), c.Servers...)
		d.awaitDeclared()
	})
}

func TestApplicationCreatesWhatIsDeclaredWithItsSettings(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const bucket = "\nbuckets: [{ account: APP, name: B, allow_msg_ttl: true }]"
		s := startDeclaring(t, 1, declaredS("")+bucket).Servers[0]
		app := connect(t, s, "app")
		exported, err := json.Marshal(app.info("S").Config)
		check(t, err)
		redeclare(declaredS("max_msgs: -1")+bucket, s)
		app.must("STREAM.CREATE.S", string(exported), nil)
		app.must("STREAM.CREATE.KV_B", `{"name":"KV_B","subjects":["$KV.B.>"],"max_msgs_per_subject":1,
			"discard":"new","deny_delete":true,"allow_rollup_hdrs":true,"allow_msg_ttl":true}`, nil)
	})
}

func TestReloadFailsForARefusedStreamWhileAServerIsDown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 3, declaredS("replicas: 3"))
		c.Servers[2].Stop()
		connect(t, c.Servers[0], "app").must("STREAM.CREATE.FOREIGN", streamConfig("FOREIGN", 1, on("n1")), nil)
		report := reloadWith(t, `streams: [{ account: APP, name: NEW, subjects: "FOREIGN.x" }]`, c.Servers[:2]...)
		if len(report.Failures) != 1 {
			t.Errorf("the reload reports %+v", report)
		}
	})
}

// The record of release 0.7 has only the names of the fields.
func TestEditOfADeclarationThatTheLastReleaseAppliedUndoesNoChangeByHand(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startDeclaring(t, 1, "").Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		var streams string
		for name, limit := range map[string]int{"KEPT": 5, "EDITED": 50} {
			digest := sha256.Sum256(fmt.Appendf(nil, `[{"max_msgs":5,"subjects":["%s.\u003e"]},{}]`, name))
			app.create(name, 1, fmt.Sprintf(`,"max_msgs":%d,"metadata":{"trellis.declared":"%x","trellis.applied":%q}`,
				limit, digest[:12], `{"fields":["max_msgs","subjects"]}`))
			streams += fmt.Sprintf(`{ account: APP, name: %s, subjects: "%[1]s.>", max_msgs: 5, description: d },`,
				name)
		}
		redeclare("streams: ["+streams+"]", s)
		d.awaitDeclared("APP/KEPT matches")
		d.awaitDeclared("APP/EDITED drifted", "max_msgs")
		d.applyDeclared(true, true)
	})
}

func TestEmptyRecordReleasesAStreamFromItsFormerDeclaration(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startDeclaring(t, 1, declaredS("metadata { team: tea }")).Servers[0]
		redeclare("", s)
		app := connect(t, s, "app")
		app.must("STREAM.UPDATE.S", streamConfig("S", 1, `,"metadata":{"trellis.applied":""}`), nil)
		for key := range app.info("S").Config.Metadata {
			if !strings.HasPrefix(key, "_nats.") {
				t.Errorf("the stream still has the metadata %s", key)
			}
		}
	})
}

func TestTenantWhoReturnsRightAfterAPurgeHasHerStreams(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		c := startTenantCluster(t, size, false, tenantsWithNews("retention: interest"))
		for _, s := range slices.Concat(c.Servers, c.Servers) {
			tenant := connect(t, s, "c-1")
			tenant.publishOnce("news.x")
			tenant.nc.Close()
			time.Sleep(time.Second) // for the close
			doctorOf(t, c.Servers[0]).must("ACCOUNT.PURGE.c-1", "", nil)
			time.Sleep(time.Millisecond)
		}
	})
}

type reloadReport struct{ Notes, Failures []string }

func reloadWith(t *testing.T, body string, servers ...*testcluster.Server) (last reloadReport) {
	t.Helper()
	for _, s := range servers {
		declare(s, body)
		last = reloadReport{}
		check(t, doctorOf(t, s).ask("CONFIG.RELOAD", struct{}{}, &last))
	}
	return last
}

func TestReloadReportsTheDeclarationsThatTheServerRefuses(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, size int) {
		c := startDeclaring(t, size, declaredS(""))
		connect(t, c.Servers[0], "app").create("FOREIGN", 1, "")
		for _, step := range []struct{ body, failure, note string }{
			{`streams: [{ account: APP, name: NEW, subjects: "FOREIGN.x" }]`, "APP/NEW failed", ""},
			{`streams: [{ account: APP, name: S, subjects: "FOREIGN.x" }]`, "APP/S failed", ""},
			{declaredS("storage: memory"), "APP/S blocked", ""},
			{declaredS("max_msgs: 1"), "", "APP/S held"},
			{declaredS("description: d"), "", ""},
		} {
			if early := reloadWith(t, step.body, c.Servers[:size-1]...); len(early.Failures) > 0 {
				t.Errorf("%s: a server that is not the last one reports %q", step.body, early.Failures)
			}
			report := reloadWith(t, step.body, c.Servers[size-1])
			for want, got := range map[*string][]string{&step.failure: report.Failures, &step.note: report.Notes} {
				if (*want == "") != (len(got) == 0) || !strings.Contains(strings.Join(got, "\n"), *want) {
					t.Errorf("%s: the reload reports %q, want %q", step.body, got, *want)
				}
			}
		}
	})
}
