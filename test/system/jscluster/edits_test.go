//go:build integration

package jscluster

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	byInterest  = `,"retention":"interest"`
	asWorkQueue = `,"retention":"workqueue"`
	holdsOne    = `,"max_msgs":1,"discard":"new"`
	deadLetters = `"metadata":{"trellis.dead_letter":"DEAD.x"}`
)

// editCases edit, back up and restore streams that have unfinished work.
var editCases = map[string]func(*editor){
	"wider source of an interest stream":     func(e *editor) { widenSource(e, byInterest) },
	"wider source of a work queue":           func(e *editor) { widenSource(e, asWorkQueue) },
	"source edited under traffic":            editSourceUnderTraffic,
	"upstream changes to interest":           changeUpstreamToInterest,
	"upstream changes to limits":             changeUpstreamToLimits,
	"limit and dead letters in one edit":     addLimitAndDeadLetters,
	"filter of a forward with limits":        func(e *editor) { refilterForward(e, "", 20) },
	"filter of a forward with interest":      func(e *editor) { refilterForward(e, byInterest, 0) },
	"filter of a forward of a work queue":    func(e *editor) { refilterForward(e, asWorkQueue, 0) },
	"filter of a forward, then a new leader": refilterForwardAndDisturb,
	"filter and destination of a forward":    redirectForward,
	"edited source restored":                 func(e *editor) { restoreEditedSource(e, false) },
	"edited source and upstream restored":    func(e *editor) { restoreEditedSource(e, true) },
	"source restored without its copies":     restorePurgedSource,
	"source copies during its backup":        backUpSourceInUse,
	"work queue restored with a forward":     restoreForwardedWorkQueue,
	"dead letters restored":                  restoreWaitingDeadLetters,
	"dead letters reset":                     resetWithWaitingDeadLetters,
	"dead letters outside of a new filter":   refilterWithWaitingDeadLetters,
	"bucket overwritten during its backup":   backUpBucketInUse,
	"dead letter of the largest size":        restoreLargestDeadLetter,
	"limits lowered before a backup":         restoreWithLoweredLimits,
	"two sources with one filter":            copyTwiceThroughAChangeToInterest,
	"a source widened and one added":         widenASourceAndAddOne,
	"age limit and its markers in one edit":  addAgeLimitAndMarkers,
	"source edited with its replicas":        editSourceAndScale,
	"retention edited with replicas changed": editRetentionAndScale,
}

func TestEditsAndRestoresKeepEveryMessage(t *testing.T) {
	for name, test := range editCases {
		t.Run(name, func(t *testing.T) { withEditor(t, test) })
	}
}

// The account OTHER has a full stream that copies the stream U of APP, through imports.
func TestSourceInAnotherAccountOutlastsEditsOfBothStreams(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
			jetstream { store_dir: %q }
			accounts {
			  APP { jetstream: enabled, users: [{user: app, password: app}]
			    exports: [{service: "$JS.API.CONSUMER.>"}, {service: "$JS.FC.>"}, {stream: "to.>"}] }
			  OTHER { jetstream: enabled, users: [{user: other, password: other}]
			    imports: [
			      {service: {account: APP, subject: "$JS.API.CONSUMER.>"}, to: "APP.API.CONSUMER.>"}
			      {service: {account: APP, subject: "$JS.FC.>"}}, {stream: {account: APP, subject: "to.>"}}] }
			}`, t.TempDir())}
		s.Start()
		defer s.Stop()
		app := &editor{client: connect(t, s, "app"), replicas: 1, prepare: func(string) {}}
		other := &editor{client: connect(t, s, "other"), replicas: 1, prepare: func(string) {}}
		external := func(filter string) string {
			return `,"sources":[{"name":"U","external":{"api":"APP.API","deliver":"to"},` +
				`"filter_subject":"` + filter + `"}]`
		}
		app.add("U", "")
		other.add("D", external("U.a")+holdsOne)
		app.send("U.a", 1, 10)
		other.awaitInfo("D", "a refusal", func(i *api.StreamInfo) bool { return i.Sources[0].Error != nil })
		app.edit("U", byInterest)
		app.send("U.a", 11, 20)
		other.edit("D", external("U.*"))
		other.expectNumbers("D", 1, 20)
		app.awaitMessages("U", 0)
		app.awaitConsumers("U", 1)
	})
}

func sourcing(filter string) string {
	return `,"sources":[{"name":"U","filter_subject":"` + filter + `"}]`
}

func widenSource(e *editor, retention string) {
	e.add("U", retention)
	e.add("D", sourcing("U.a")+holdsOne)
	e.awaitConsumers("U", 1)
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 1)
	e.edit("D", sourcing("U.*")+holdsOne)
	e.disturb("U")
	e.edit("D", sourcing("U.*"))
	e.expectNumbers("D", 1, 10)
	e.send("U.b", 11, 20)
	e.disturb("D", "U")
	e.expectNumbers("D", 1, 20)
	e.awaitMessages("U", 0)
	e.awaitConsumers("U", 1)
	e.must("STREAM.DELETE.D", "", nil)
	e.awaitConsumers("U", 0)
}

func editSourceUnderTraffic(e *editor) {
	e.add("U", byInterest)
	e.add("D", sourcing("U.x"))
	e.awaitConsumers("U", 1)
	last := e.publishDuring("U", 1, func() {
		for _, sources := range []string{
			sourcing("U.*"), sourcing("U.>"), sourcing("U.x"),
			`,"sources":[{"name":"U","subject_transforms":[{"src":"U.x","dest":"renamed"}]}]`,
			`,"sources":[{"name":"U","filter_subject":"U.y"},{"name":"U","filter_subject":"U.x"}]`,
			sourcing("U.*"),
		} {
			before := e.info("D").State.Messages
			e.awaitInfo("D", "copies", func(i *api.StreamInfo) bool { return i.State.Messages > before+5 })
			e.edit("D", sources)
		}
	})
	e.awaitMessages("U", 0)
	e.expectNumbers("D", 1, int(last))
	e.awaitConsumers("U", 1)
}

func editSourceAndScale(e *editor) {
	e.add("U", byInterest)
	e.add("D", sourcing("U.a")+holdsOne)
	e.awaitConsumers("U", 1)
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 1)
	e.must("STREAM.UPDATE.D", streamConfig("D", 1, sourcing("U.*")+holdsOne), nil)
	e.awaitInfo("D", "one replica", func(i *api.StreamInfo) bool { return len(servers(i.Cluster)) == 1 })
	e.must("STREAM.UPDATE.D", streamConfig("D", e.replicas, sourcing("U.>")), nil)
	e.expectNumbers("D", 1, 10)
	e.awaitMessages("U", 0)
	e.awaitConsumers("U", 1)
}

func (e *editor) addMirror() {
	e.t.Helper()
	e.must("STREAM.CREATE.M", fmt.Sprintf(`{"name":"M","mirror":{"name":"U"},"num_replicas":%d}`, e.replicas), nil)
}

func changeUpstreamToInterest(e *editor) {
	e.add("U", "")
	e.add("D", sourcing("U.*")+holdsOne)
	e.addMirror()
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 1)
	e.expectNumbers("M", 1, 10)
	e.edit("U", byInterest)
	e.send("U.a", 11, 20)
	e.disturb("U")
	e.send("U.a", 21, 30)
	e.edit("D", sourcing("U.*"))
	e.expectNumbers("D", 1, 30)
	e.expectNumbers("M", 1, 30)
	e.awaitMessages("U", 0)
	e.awaitConsumers("U", 2)
}

func copyTwiceThroughAChangeToInterest(e *editor) {
	e.add("U", "")
	e.add("D", `,"sources":[{"name":"U","subject_transforms":[{"src":"U.a","dest":"x"}]},`+
		`{"name":"U","subject_transforms":[{"src":"U.a","dest":"y"}]}]`)
	e.send("U.a", 1, 10)
	e.edit("U", byInterest)
	e.send("U.a", 11, 20)
	e.disturb("U")
	e.send("U.a", 21, 30)
	e.awaitMessages("U", 0)
	e.awaitMessages("D", 60)
	e.awaitConsumers("U", 2)
}

func widenASourceAndAddOne(e *editor) {
	source := func(from, to string) string {
		return fmt.Sprintf(`{"name":"U","subject_transforms":[{"src":%q,"dest":%q}]}`, from, to)
	}
	e.add("U", byInterest)
	e.putConsumer("U", "holds", `"ack_policy":"explicit"`)
	e.add("D", `,"sources":[`+source("U.a", "x.a")+`]`)
	e.awaitConsumers("U", 2)
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 10)
	e.edit("D", `,"sources":[`+source("U.>", "x.>")+","+source("U.*", "y.{{wildcard(1)}}")+`]`)
	e.awaitMessages("D", 30) // the widened source cannot know that the first ten are its own
}

func editRetentionAndScale(e *editor) {
	e.must("STREAM.CREATE.U", streamConfig("U", 1, ""), nil)
	e.add("D", sourcing("U.*")+holdsOne)
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 1)
	e.must("STREAM.UPDATE.U", streamConfig("U", e.replicas, byInterest), nil)
	e.send("U.a", 11, 20)
	e.edit("D", sourcing("U.*"))
	e.expectNumbers("D", 1, 20)
	e.awaitMessages("U", 0)
}

func changeUpstreamToLimits(e *editor) {
	e.add("U", byInterest)
	e.add("D", sourcing("U.*"))
	e.addMirror()
	e.awaitConsumers("U", 2)
	e.send("U.a", 1, 10)
	e.edit("U", "")
	e.send("U.a", 11, 20)
	e.awaitConsumers("U", 0)
	e.disturb("U")
	e.expectNumbers("D", 1, 20)
	e.expectNumbers("M", 1, 20)
}

func addLimitAndDeadLetters(e *editor) {
	e.add("S", asWorkQueue)
	e.add("DEAD", "")
	e.setConsumer("S", `"max_deliver":-1`)
	e.send("S.x", 1, 10)
	for range 4 {
		e.answer("-NAK", e.take("S", 10))
	}
	e.setConsumer("S", `"max_deliver":3,`+deadLetters)
	e.expectNumbers("DEAD", 1, 10)
	e.awaitMessages("S", 0)
}

func refilterForward(e *editor, retention string, left uint64) {
	const forward = `"max_ack_pending":10,"metadata":{"trellis.forward":"T.>"},"filter_subject":`
	e.add("S", retention)
	e.setConsumer("S", forward+`"S.a.>"`)
	e.send("S.a.x", 1, 10)
	e.awaitPending("S", 10)
	e.setConsumer("S", forward+`"S.c.>"`)
	e.setConsumer("S", forward+`"S.b.>"`)
	e.send("S.b.x", 11, 20)
	e.replace(e.backUp("S", nil), nil)
	e.add("T", "")
	e.expectNumbers("T", 1, 20)
	for _, m := range e.stored("T") {
		if m.Subject != "T.x" {
			e.t.Errorf("%s was forwarded to %s", m.Data, m.Subject)
		}
	}
	e.awaitMessages("S", left)
}

func forwarding(filter, to string) string {
	return fmt.Sprintf(`"filter_subject":%q,"metadata":{"trellis.forward":%q}`, filter, to)
}

func refilterForwardAndDisturb(e *editor) {
	e.add("S", byInterest)
	e.setConsumer("S", forwarding("S.a", "T.x"))
	e.send("S.a", 1, 10)
	e.awaitPending("S", 10)
	e.setConsumer("S", forwarding("S.b", "T.x"))
	e.disturb("S")
	e.add("T", "")
	e.expectNumbers("T", 1, 10)
	e.awaitMessages("S", 0)
}

// A new destination alone applies to the pending messages, and a new filter alone keeps them. So both together must do
// the same, in one edit and in either order.
func redirectForward(e *editor) {
	steps := map[string][]string{
		"AT_ONCE":           nil,
		"FILTER_FIRST":      {forwarding("FILTER_FIRST.b.>", "T.old.>")},
		"DESTINATION_FIRST": {forwarding("DESTINATION_FIRST.a.>", "T.new.>")},
	}
	sent := 0
	for name, between := range steps {
		e.add(name, byInterest)
		e.setConsumer(name, forwarding(name+".a.>", "T.old.>"))
		sent++
		e.send(name+".a.x", sent, sent)
		e.awaitPending(name, 1)
		for _, config := range append(between, forwarding(name+".b.>", "T.new.>")) {
			e.setConsumer(name, config)
		}
	}
	e.add("T", "")
	e.expectNumbers("T", 1, sent)
	for _, m := range e.stored("T") {
		if m.Subject != "T.new.x" {
			e.t.Errorf("%s was forwarded to %s", m.Data, m.Subject)
		}
	}
}

func restoreEditedSource(e *editor, withUpstream bool) {
	e.add("U", byInterest)
	e.putConsumer("U", "holds", `"ack_policy":"explicit"`)
	e.add("D", sourcing("U.a"))
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 10)
	e.edit("D", sourcing("U.*"))
	for range 2 { // a backup of a restored stream knows as much
		e.replace(e.backUp("D", nil), func() {
			if withUpstream {
				e.replace(e.backUp("U", nil), nil)
			}
		})
	}
	e.send("U.a", 11, 20)
	e.expectNumbers("D", 1, 20)
}

func restorePurgedSource(e *editor) {
	e.add("U", "")
	e.add("D", sourcing("U.*"))
	e.send("U.a", 1, 10)
	e.awaitMessages("D", 10)
	e.must("STREAM.PURGE.D", "", nil)
	e.replace(e.backUp("D", nil), nil)
	e.replace(e.backUp("D", nil), func() { e.replace(e.backUp("U", nil), nil) })
	e.send("U.a", 11, 20)
	e.expectNumbers("D", 11, 20)
}

// The backup goes on beyond the source's offset at its start, because a copy replaces a message that it has not read.
func backUpSourceInUse(e *editor) {
	const keys = 120
	e.add("U", "")
	e.add("D", sourcing("U.*")+`,"max_msgs_per_subject":1`)
	value := make([]byte, 32<<10)
	sent := uint64(0)
	put := func(key int) {
		rand.Read(value)
		_, err := e.Publish(e.ctx, fmt.Sprint("U.", key), value)
		check(e.t, err)
		sent++
		e.awaitInfo("D", "the copy", func(i *api.StreamInfo) bool { return i.Sources[0].Seq >= sent })
	}
	for key := range keys {
		put(key)
	}
	e.replace(e.backUp("D", sync.OnceFunc(func() { put(keys - 1) })), nil)
	put(0)
	if last := e.info("D").State.LastSeq; last != sent {
		e.t.Fatalf("%d messages have made %d copies", sent, last)
	}
}

func restoreForwardedWorkQueue(e *editor) {
	e.add("S", asWorkQueue)
	e.setConsumer("S", `"metadata":{"trellis.forward":"T.x"},"filter_subject":"S.x"`)
	for n := range 30 { // each takes a commit, after C was restored
		body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"idle%d","ack_policy":"explicit",`+
			`"filter_subject":"S.%[1]d"}}`, n)
		e.must(fmt.Sprint("CONSUMER.CREATE.S.idle", n), body, nil)
	}
	e.send("S.x", 1, 100)
	e.replace(e.backUp("S", nil), func() { e.add("T", "") })
	e.expectNumbers("T", 1, 100)
	e.awaitMessages("S", 0)
}

// failJobs leaves the consumer C of the stream S with ten dead letters, for which there is no stream.
func failJobs(e *editor, retention string) {
	e.add("S", retention)
	e.setConsumer("S", `"max_deliver":1,"filter_subject":"S.x",`+deadLetters)
	e.send("S.x", 1, 10)
	jobs := e.take("S", 10)
	e.answer("-NAK", jobs[:5])
	e.answer("+TERM", jobs[5:])
}

// expectDeadLetters creates the stream that those of failJobs wait for.
func expectDeadLetters(e *editor) {
	e.t.Helper()
	e.add("DEAD", "")
	e.expectNumbers("DEAD", 1, 10)
	for _, m := range e.stored("DEAD") {
		reason := "terminated"
		if n, _ := strconv.Atoi(string(m.Data)); n <= 5 {
			reason = "maximum deliveries"
		}
		if want := "Trellis-Deliveries: 1\r\nTrellis-Reason: " + reason; !strings.Contains(string(m.Header), want) {
			e.t.Errorf("the dead letter %s has the header %q", m.Data, m.Header)
		}
	}
	e.awaitMessages("S", 0)
}

func restoreWaitingDeadLetters(e *editor) {
	failJobs(e, asWorkQueue)
	e.replace(e.backUp("S", nil), nil)
	expectDeadLetters(e)
}

func resetWithWaitingDeadLetters(e *editor) {
	failJobs(e, byInterest)
	e.must("CONSUMER.RESET.S.C", "", nil)
	e.disturb("S")
	e.send("S.x", 11, 12)
	e.answer("+ACK", e.take("S", 2))
	expectDeadLetters(e)
}

func refilterWithWaitingDeadLetters(e *editor) {
	failJobs(e, byInterest)
	e.setConsumer("S", `"max_deliver":1,"filter_subject":"S.y",`+deadLetters)
	e.replace(e.backUp("S", nil), nil)
	expectDeadLetters(e)
}

func backUpBucketInUse(e *editor) {
	const keys = 120
	e.add("B", `,"max_msgs_per_subject":1`)
	value := make([]byte, 32<<10)
	put := func(key int) {
		rand.Read(value)
		_, err := e.Publish(e.ctx, fmt.Sprint("B.", key), value)
		check(e.t, err)
	}
	for key := range keys {
		put(key)
	}
	writes := 0
	b := e.backUp("B", func() {
		for range 3 {
			writes++
			put(keys - 1 - writes*7%keys)
		}
	})
	e.replace(b, nil)
	if state := e.info("B").State; state.Messages != keys || writes == 0 {
		e.t.Fatalf("after %d writes, the backup has %d of %d keys", writes, state.Messages, keys)
	}
}

func restoreLargestDeadLetter(e *editor) {
	e.add("S", "")
	e.add("DEAD", "")
	e.setConsumer("S", deadLetters)
	_, err := e.Publish(e.ctx, "S.x", []byte("1"+strings.Repeat(" ", int(e.nc.MaxPayload())-1)))
	check(e.t, err)
	e.answer("+TERM", e.take("S", 1))
	e.awaitMessages("DEAD", 1)
	e.replace(e.backUp("DEAD", nil), nil)
	e.awaitMessages("DEAD", 1)
}

func restoreWithLoweredLimits(e *editor) {
	e.add("S", "")
	_, err := e.Publish(e.ctx, "S.x", []byte("1"+strings.Repeat(" ", 1000)))
	check(e.t, err)
	e.setConsumer("S", `"max_deliver":-1`)
	e.must("CONSUMER.CREATE.S.D", `{"stream_name":"S","config":{"durable_name":"D"}}`, nil)
	e.edit("S", `,"max_msg_size":100,"max_consumers":1`)
	e.replace(e.backUp("S", nil), nil)
	e.expectNumbers("S", 1, 1)
	e.awaitConsumers("S", 2)
}

func addAgeLimitAndMarkers(e *editor) {
	e.add("B", `,"duplicate_window":100000000`)
	e.send("B.x", 1, 1)
	poll.Until(e.t, func() error {
		if info := e.info("B"); time.Since(info.State.LastTime) < 1100*time.Millisecond {
			return fmt.Errorf("the message is from %v", info.State.LastTime)
		}
		return nil
	})
	e.edit("B", `,"duplicate_window":100000000,"max_age":1000000000,"subject_delete_marker_ttl":3600000000000`)
	e.awaitInfo("B", "a marker", func(i *api.StreamInfo) bool { return i.State.LastSeq == 2 })
}
