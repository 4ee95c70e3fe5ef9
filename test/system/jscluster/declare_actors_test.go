//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// knobs are the values of the stream S that both its declaration and an operator change. None discards messages.
type knobs map[string]int

const (
	knobDescription = "description"
	knobSubjects    = "subjects"
	knobSize        = "max_msg_size"
	knobTeam        = "team" // a metadata entry
)

var knobNames = []string{knobDescription, knobSubjects, knobSize, knobTeam}

func (k knobs) declaration(replicas int) string {
	return fmt.Sprintf(`streams: [{ account: APP, name: S, retention: interest, replicas: %d, store: other
		description: d%d, subjects: ["S.x", "S.%d"], max_msg_size: %d, metadata { team: t%d }
		consumers: [{ name: a }, { name: b, metadata { "trellis.dead_letter": "dead.b" } }] }]
		buckets: [{ account: APP, name: B, store: other }]`,
		replicas, k[knobDescription], k[knobSubjects], 1000+k[knobSize], k[knobTeam])
}

func (k knobs) setIn(c *api.StreamConfig) {
	c.Description = fmt.Sprint("d", k[knobDescription])
	c.Subjects = []string{"S.x", fmt.Sprint("S.", k[knobSubjects])}
	c.MaxMsgSize = int32(1000 + k[knobSize])
	c.Metadata[knobTeam] = fmt.Sprint("t", k[knobTeam])
}

// actors change the same objects through the file, by hand and from an application.
type actors struct {
	*cluster
	r                *rand.Rand
	app              *client
	declared, actual knobs
	journal          []string
}

func TestFileOperatorAndApplicationKeepEachOthersChanges(t *testing.T) {
	for seed := range uint64(testsize.Pick(2, 60)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { actAtRandom(t, rand.New(rand.NewPCG(seed, 96)), 1+2*int(seed%2)) })
		})
	}
}

func actAtRandom(t *testing.T, r *rand.Rand, size int) {
	a := &actors{cluster: reserveCluster(t, size), r: r, declared: knobs{}, actual: knobs{}}
	for _, s := range a.Servers {
		s.Settings.Standalone = size == 1
		s.Settings.Config += fmt.Sprintf("storage { default: default, other { driver: file, dir: %q } }", t.TempDir())
		declare(s, a.declared.declaration(size))
	}
	for _, s := range a.Servers {
		s.Start()
	}
	a.app = connect(t, a.Servers[0], "app")
	a.app.publish("S", 1, 1) // at the first moment that it is possible
	doctorOf(t, a.Servers[0]).awaitDeclared()
	moves := []func(int){a.editFile, a.editFile, a.editByHand, a.editByHand, a.startApplication, a.apply}
	for step := 1; step <= 24; step++ {
		moves[r.IntN(len(moves))](step)
		a.app.publish("S", uint64(step+1), uint64(step+1))
		time.Sleep([]time.Duration{time.Second, time.Second, 70 * time.Second}[r.IntN(3)])
		a.expectState(uint64(step + 1))
	}
	if n := a.logged("Stream was moved to another store"); n > 0 {
		t.Errorf("streams have moved %d times", n)
	}
}

func (a *actors) note(format string, args ...any) {
	a.journal = append(a.journal, fmt.Sprintf(format, args...))
}

func (a *actors) editFile(step int) {
	name := knobNames[a.r.IntN(len(knobNames))]
	a.note("the file sets %s to %d", name, step)
	a.declared[name] = step
	a.actual[name] = step
	redeclare(a.declared.declaration(len(a.Servers)), a.Servers...)
}

// editByHand is `nats stream edit`, which replaces all metadata if it sets any.
func (a *actors) editByHand(step int) {
	name := knobNames[a.r.IntN(len(knobNames))]
	a.note("an operator sets %s to %d", name, step)
	a.actual[name] = step
	a.app.editByHand("S", func(c *api.StreamConfig) {
		if name == knobTeam {
			clear(c.Metadata)
		}
		a.actual.setIn(c)
	})
}

func (a *actors) apply(int) {
	a.note("apply")
	a.actual = maps.Clone(a.declared)
	doctorOf(a.t, a.Servers[a.r.IntN(len(a.Servers))]).applyDeclared(false, true)
}

// startApplication creates or updates all objects with their present settings, and without any metadata.
func (a *actors) startApplication(int) {
	app := connect(a.t, a.Servers[a.r.IntN(len(a.Servers))], "app")
	own := api.StreamConfig{Metadata: map[string]string{}}
	a.actual.setIn(&own)
	stream := jetstream.StreamConfig{
		Name: "S", Retention: jetstream.InterestPolicy, Replicas: len(a.Servers), Description: own.Description,
		Subjects: own.Subjects, MaxMsgSize: own.MaxMsgSize,
	}
	putStream, putConsumer, putBucket := app.CreateStream, app.CreateConsumer, app.CreateKeyValue
	updates := a.r.IntN(2) == 0
	if updates {
		putStream, putConsumer = app.CreateOrUpdateStream, app.CreateOrUpdateConsumer
		putBucket = app.CreateOrUpdateKeyValue
	}
	a.note("an application starts; it updates: %t", updates)
	_, err := putStream(app.ctx, stream)
	a.expectNoError(err)
	for _, name := range []string{"a", "b"} {
		_, err = putConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: name})
		a.expectNoError(err)
	}
	_, err = putBucket(app.ctx, jetstream.KeyValueConfig{Bucket: "B"})
	a.expectNoError(err)

	stream.MaxMsgs = 7
	if _, err := app.CreateStream(app.ctx, stream); err == nil {
		a.t.Fatal("a stream with other settings counts as the same")
	}
}

func (a *actors) expectNoError(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatalf("%v after:\n%s", err, strings.Join(a.journal, "\n"))
	}
}

func (a *actors) expectState(messages uint64) {
	a.t.Helper()
	got := a.app.info("S").Config
	want := got
	want.Metadata = maps.Clone(got.Metadata)
	want.Metadata[api.StoreKey] = "other"
	a.actual.setIn(&want)
	if !got.Same(&want) {
		text, _ := json.Marshal(got)
		a.expectNoError(fmt.Errorf("the stream is %s, want %v", text, a.actual))
	}
	for _, name := range []string{"a", "b"} {
		var info api.ConsumerInfo
		a.app.must("CONSUMER.INFO.S."+name, "", &info)
		if info.NumPending != messages {
			a.expectNoError(fmt.Errorf("consumer %s has %d of %d messages", name, info.NumPending, messages))
		}
	}
	status, err := doctorOf(a.t, a.Servers[0]).declareCommand("STATUS", false)
	a.expectNoError(err)
	isDrifted := slices.ContainsFunc(knobNames, func(name string) bool { return a.actual[name] != a.declared[name] })
	for _, o := range status.Objects {
		state := "matches"
		if o.Name == "APP/S" && isDrifted {
			state = "drifted"
		}
		if o.State != state {
			a.expectNoError(fmt.Errorf("%+v, want the state %s", o, state))
		}
	}
}
