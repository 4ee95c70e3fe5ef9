//go:build integration

package jscluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// randomDeclarations returns an edit of the stream S and the bucket B. Each has at most one field that would discard
// messages, so that no other one covers for it.
func randomDeclarations(r *rand.Rand, step int) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	stream := fmt.Sprintf("description: d%d\n", step) + pick("", "replicas: 1", "discard: new", "max_msgs: 2",
		"max_msgs: -1", "max_bytes: 100", `max_age: "1s"`, "max_msgs_per_subject: 1", "retention: interest",
		"retention: workqueue", "storage: memory", "first_seq: 100", "compression: s2") + "\n" +
		pick("", "consumers: [{ name: c }]", `consumers: [{ name: c, filter_subject: "S.none" }]`)
	bucket := pick("", "history: 1", "history: 64", `ttl: "1s"`, "max_bytes: 50", "replicas: 1", "storage: memory")
	// Removing the replicas or the history would discard too.
	if !strings.Contains(stream, "replicas") {
		stream += "\nreplicas: 3"
	}
	if !strings.Contains(bucket, "replicas") {
		bucket += "\nreplicas: 3"
	}
	if !strings.Contains(bucket, "history") {
		bucket += "\nhistory: 64"
	}
	both := declaredS("\n"+stream) + "\nbuckets: [{ account: APP, name: B\n" + bucket + " }]"
	bare := declaredS("") + "\nbuckets: [{ account: APP, name: B }]"
	return pick(both, both, both, both, both, declaredS("\n"+stream), bare, "")
}

func TestRandomEditsOfDeclarationsLoseNoMessage(t *testing.T) {
	for seed := range uint64(testsize.Pick(2, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { editAtRandom(t, rand.New(rand.NewPCG(seed, 83))) })
		})
	}
}

func editAtRandom(t *testing.T, r *rand.Rand) {
	const messages = 6
	const bucket = "\nbuckets: [{ account: APP, name: B, history: 10, replicas: 3 }]"
	c := startDeclaring(t, 3, declaredS("replicas: 3")+bucket)
	app := connect(t, c.Servers[0], "app")
	app.publish("S", 1, messages)
	for i := range messages {
		poll.Until(t, func() error {
			_, err := app.tryPublish("$KV.B.key", fmt.Sprint(i))
			return err
		})
	}
	restart := func(s *testcluster.Server) {
		s.Stop()
		time.Sleep(time.Duration(r.IntN(4)) * time.Second)
		s.Start()
		c.awaitHealthy()
	}
	var journal []string
	for step := range 25 {
		body, count := randomDeclarations(r, step), min(1+r.IntN(9), 3)
		journal = append(journal, fmt.Sprintf("on %d servers: %s", count, body))
		for _, i := range r.Perm(3)[:count] {
			s := c.Servers[i]
			declare(s, body)
			if r.IntN(8) == 0 {
				restart(s)
			} else {
				s.Reload()
			}
		}
		s := c.Servers[r.IntN(3)]
		switch r.IntN(8) {
		case 0:
			restart(c.named(connect(t, s, "app").settled("S").Cluster.Leader))
		case 1, 2:
			_, err := doctorOf(t, s).declareCommand("APPLY", false)
			check(t, err)
		}
		time.Sleep(2 * time.Second) // for any max_age
		app = connect(t, s, "app")
		for _, stream := range []string{"S", "KV_B"} {
			i := app.awaitInfo(stream, "a leader", fromLeader)
			if i.State.Messages != messages || i.Config.Replicas != 3 {
				t.Fatalf("%s is %+v after:\n%s", stream, i, strings.Join(journal, "\n"))
			}
		}
	}
	// With discard: new, a lower limit would remove nothing. If an edit has set it, this one resets it.
	redeclare(declaredS("replicas: 3, max_msgs: 2"), c.Servers...)
	d := doctorOf(t, c.Servers[0])
	poll.Until(t, func() error {
		result, err := d.declareCommand("APPLY", true)
		if err == nil && !result.OK {
			err = fmt.Errorf("apply has returned %+v", result)
		}
		return err
	})
	app.awaitMessages("S", 2)
}
