//go:build integration

package mesh

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const rejectBadJobs = `subjects: "job.*", driver: rule
	config {rules: [{when: "subject == 'job.bad'", reject: "'no good'"}]}`

func TestPublisherBehindALeafNodeReadsTheReasonOfARejection(t *testing.T) {
	onEitherSide(t, "jetstream {}"+onPublish(rejectBadJobs), func(t *testing.T, rejecting, far *member) {
		nc := rejecting.Connect()
		createStream(t, nc, "S", "job.*")
		expectAnnounced(t, nc, far, "job.*")
		js := must(jetstream.New(far.Connect()))(t)
		_, err := js.Publish(t.Context(), "job.bad", []byte("1"))
		if err == nil || !strings.Contains(err.Error(), "rejected by first: no good") {
			t.Errorf("the publisher got %v", err)
		}
		if ack := must(js.Publish(t.Context(), "job.good", []byte("2")))(t); ack.Sequence != 1 {
			t.Errorf("the next message has sequence %d", ack.Sequence)
		}
	})
}

func TestRejectionAcrossALeafNodeDoesNotOvertakeALocalResponder(t *testing.T) {
	onEitherSide(t, onPublish(rejectBadJobs), func(t *testing.T, rejecting, far *member) {
		auditor, nc := rejecting.Connect(), far.Connect()
		audited := natsgo.Subscribe(t, auditor, "job.*")
		expectAnnounced(t, auditor, far, "job.*")
		natsgo.Subscribe(t, nc, "job.bad")
		responses := natsgo.Subscribe(t, nc, "response")
		expectAnnounced(t, nc, rejecting, "job.bad", "response")
		if err := nc.PublishRequest("job.bad", "response", []byte("1")); err != nil {
			t.Fatal(err)
		}
		if err := nc.Publish("job.good", []byte("2")); err != nil {
			t.Fatal(err)
		}
		natsgo.Expect(t, audited, "job.good", "2")
		if err := auditor.Publish("response", []byte("first")); err != nil {
			t.Fatal(err)
		}
		natsgo.Expect(t, responses, "response", "first")
	})
}
