//go:build integration

package deployments

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// withholdFromIntern is obeyPayload for one user. It keeps everything for the others, except the job "nobody".
const withholdFromIntern = `export default (m, ctx) => {
	const job = m.text();
	if (job === "nobody") return ctx.reject("not for anyone");
	if (ctx.subscriber !== "intern") return;
	if (job === "reject") return ctx.reject("not for interns");
	if (job === "fail") throw new Error("broken");
	return null;
}`

// A tenant's transform runs later than the operator's on a message from another server.
func TestJobWithheldFromOneWorkerGoesToAnother(t *testing.T) {
	t.Parallel()
	all := newCluster(t, 3, jetStream+block)
	for _, p := range all {
		p.options.Config = strings.Replace(p.options.Config, "[ {", "[ { user: intern, password: intern }, {", 1)
	}
	start(all...)
	awaitMembers(all...)
	for _, owner := range []string{"sys", "app"} {
		subject := "jobs." + owner
		all[0].as(owner).deploy(scriptOn("deliver", subject), scriptOf(t, withholdFromIntern))
		for _, name := range []string{"intern", "app"} {
			worker := all[0].as(name).conn
			_, err := worker.QueueSubscribe(subject, "workers", func(m *nats.Msg) { _ = m.Respond([]byte(name)) })
			check(t, err)
			natsgo.Flush(t, worker)
		}
		for _, from := range all[:2] {
			t.Run(fmt.Sprint(owner, "/", from.name), func(t *testing.T) {
				expectJobsDone(t, from.as("app").conn, subject)
			})
		}
		response, err := all[0].as("app").conn.Request(subject, []byte("nobody"), server.Patience)
		check(t, err)
		h := response.Header
		if h.Get("Status") != "403" || h.Get("Nats-Service-Error-Code") != "403" ||
			!strings.HasSuffix(h.Get("Nats-Service-Error"), "deliver: not for anyone") {
			t.Errorf("a job for nobody is answered with %v", h)
		}
		_, err = all[0].as(owner).Remove(t.Context(), api.Request{Name: "deliver"})
		check(t, err)
	}
}

func expectJobsDone(t *testing.T, conn *nats.Conn, subject string) {
	poll.Until(t, func() error { // the workers' interest may still be on its way
		_, err := conn.Request(subject, nil, server.Patience)
		if !errors.Is(err, nats.ErrNoResponders) {
			check(t, err)
		}
		return err
	})
	for range 20 {
		for _, job := range []string{"drop", "reject", "fail"} {
			response, err := conn.Request(subject, []byte(job), server.Patience)
			check(t, err)
			if string(response.Data) != "app" {
				t.Fatalf("the job %s is answered with %s", job, response.Data)
			}
		}
	}
}

func TestJobWithheldFromOneMemberOfASharedSubscriptionGoesToAnother(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	p := newProcess(t, "n1", jetStream+block+fmt.Sprintf("mqtt { listen: %q, max_ack_pending: 8 }", address))
	p.options.Config = strings.Replace(p.options.Config, "[ {", "[ { user: intern, password: intern }, {", 1)
	p.start()
	p.as("app").deploy(scriptOn("deliver", "jobs.>"), scriptOf(t, withholdFromIntern))
	await := func(token paho.Token) {
		t.Helper()
		natsgo.Await(t, "a response", token.Done())
		check(t, token.Error())
	}
	connect := func(user string) paho.Client {
		c := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + address).SetUsername(user).SetPassword(user))
		await(c.Connect())
		t.Cleanup(func() { c.Disconnect(0) })
		return c
	}
	publisher := connect("app")
	for qos := range byte(3) {
		const rounds = 20
		topic, done := fmt.Sprint("jobs/", qos), make(chan string, 6*rounds)
		for user, most := range map[string]byte{"intern": min(qos, 1), "app": qos} {
			await(connect(user).Subscribe("$share/g/"+topic, most, func(_ paho.Client, m paho.Message) {
				done <- fmt.Sprint(user, m.Qos(), string(m.Payload()))
			}))
		}
		for range rounds {
			await(publisher.Publish(topic, qos, false, "nobody")) // it must not stay pending
			for _, job := range []string{"drop", "reject"} {
				await(publisher.Publish(topic, qos, false, job))
				if got, want := natsgo.Await(t, "a job", done), fmt.Sprint("app", qos, job); got != want {
					t.Fatalf("got %s, want %s", got, want)
				}
			}
		}
	}
}
