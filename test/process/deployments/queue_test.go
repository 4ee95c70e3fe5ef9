//go:build integration

package deployments

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/streams/deploy/api"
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
