package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

// These are fixed sequences for what random ones cannot reach without depending on timing.

func (r *run) create(config object) {
	response := r.change(r.account, api("stream create", fmt.Sprint("STREAM.CREATE.", config["name"]), config))[0]
	if refusal := field(response, "body", "error"); refusal != missing {
		r.fail(fmt.Errorf("all servers refused: %v", refusal))
	}
}

func publishing(subject, body string, headers ...string) request {
	return request{operation: "publish", subject: subject, body: body, headers: headers}
}

// awaitRemoval waits until no server has a message.
func (r *run) awaitRemoval(stream string, seq uint64) {
	r.record("wait until message %d of %s is gone", seq, stream)
	get := api("message get", "STREAM.MSG.GET."+stream, object{"seq": seq})
	for _, target := range r.targets {
		r.eventually(func() error {
			if field(r.exchange(target, r.account, get)[0], "body", "message") != missing {
				return fmt.Errorf("%s still has it", target.name)
			}
			return nil
		})
	}
}

func TestMessageWithTTLInASealedStream(t *testing.T) {
	t.Parallel()
	r := newRun(t, "OPEN")
	r.create(object{"name": "Q", "allow_msg_ttl": true})
	get := api("message get in a sealed stream", "STREAM.MSG.GET.P", object{"seq": 1})
	for ttl := time.Second; ; ttl *= 2 { // until the stream is sealed before the message expires
		config := object{"name": "P", "allow_msg_ttl": true}
		r.create(config)
		config["sealed"] = true
		header, start := "Nats-TTL: "+ttl.String(), time.Now()
		r.send("OPEN", publishing("P", "kept", header))
		for _, target := range r.targets {
			r.exchange(target, "OPEN", api("stream update", "STREAM.UPDATE.P", config))
		}
		if time.Since(start) < ttl {
			// A message that expires later shows when the time of the first has passed.
			r.awaitRemoval("Q", number(r.send("OPEN", publishing("Q", "later", header))[0], "body", "seq"))
			break
		}
		r.change("OPEN", api("stream delete", "STREAM.DELETE.P", nil))
	}
	r.read("OPEN", get)
	for _, target := range r.targets[1:] {
		if got := r.exchange(target, "OPEN", get)[0]; field(got, "body", "message", "data") != "kept" {
			r.fail(fmt.Errorf("%s: a message left the sealed stream: %s", target.name, encode(got)))
		}
	}
}

func TestDeleteMarkerReachesCopies(t *testing.T) {
	t.Parallel()
	r := newRun(t, "OPEN")
	r.create(object{
		"name": "A", "subjects": []string{"a.*"}, "max_msgs_per_subject": 1, "subject_delete_marker_ttl": time.Hour,
	})
	r.send("OPEN", publishing("a.1", "expires", "Nats-TTL: 1s"), publishing("a.2", "stays"))
	r.awaitRemoval("A", 1)
	r.converge()
	r.create(object{"name": "M", "mirror": object{"name": "A"}, "allow_msg_ttl": true})
	r.create(object{"name": "D", "sources": []object{{"name": "A"}}})
	r.restart(true)
}

func TestSourceDrainsAWorkQueueAndAnInterestStream(t *testing.T) {
	t.Parallel()
	for _, retention := range []string{"workqueue", "interest"} {
		t.Run(retention, func(t *testing.T) {
			t.Parallel()
			r := newRun(t, "OPEN")
			r.create(object{"name": "P", "retention": retention})
			r.create(object{"name": "D", "sources": []object{{"name": "P"}}, "max_msgs": 2})
			for _, target := range r.targets {
				r.eventually(func() error {
					info := r.exchange(target, "OPEN", api("stream info", "STREAM.INFO.P", nil))[0]
					if number(info, "body", "state", "consumer_count") == 0 {
						return fmt.Errorf("%s: the source has no consumer", target.name)
					}
					return nil
				})
			}
			r.send("OPEN", publishing("P", "1"), publishing("P", "2"), publishing("P", "3"))
			r.awaitRemoval("P", 3)
			r.read("OPEN", api("stream list", "STREAM.LIST", nil))
		})
	}
}

// The subjects are those that the nats CLI and jsm.go use. The ones that only a cluster answers are left out.
func TestEveryAPISubjectOfTheToolsIsAnswered(t *testing.T) {
	t.Parallel()
	r := newRun(t, "OPEN")
	for _, user := range []string{"OPEN", "PLAIN", "SYS"} {
		for subject := range strings.FieldsSeq(`INFO STREAM.NAMES STREAM.LIST
			STREAM.CREATE.S STREAM.UPDATE.S STREAM.INFO.S STREAM.DELETE.S STREAM.PURGE.S STREAM.SNAPSHOT.S
			STREAM.RESTORE.S STREAM.MSG.GET.S STREAM.MSG.DELETE.S STREAM.LEADER.STEPDOWN.S STREAM.PEER.REMOVE.S
			STREAM.PEER.EVACUATE.S STREAM.CANCEL_MOVE.S CONSUMER.CREATE.S CONSUMER.CREATE.S.c CONSUMER.CREATE.S.c.f
			CONSUMER.DURABLE.CREATE.S.c CONSUMER.NAMES.S CONSUMER.LIST.S CONSUMER.INFO.S.c CONSUMER.DELETE.S.c
			CONSUMER.PAUSE.S.c CONSUMER.LEADER.STEPDOWN.S.c CONSUMER.PEER.REMOVE.S.c CONSUMER.PEER.EVACUATE.S.c`) {
			r.send(user, api("request without a body", subject, nil))
		}
		r.send(user, api("consumer unpin", "CONSUMER.UNPIN.S.c", object{"group": "g"}))
	}
	r.send("SYS", api("account purge", "ACCOUNT.PURGE.OPEN", nil))
}

// The subjects are those that the nats CLI and jsm.go use, but for the ones of operator mode.
func TestEverySystemSubjectOfTheToolsIsAnswered(t *testing.T) {
	t.Parallel()
	subjects := []string{"SERVER.PING", "SERVER.<id>.KICK", "SERVER.<id>.LDM", "ACCOUNT.PING.STATZ", "USER.INFO"}
	for name := range strings.FieldsSeq(`STATSZ VARZ CONNZ SUBSZ ROUTEZ GATEWAYZ LEAFZ ACCOUNTZ JSZ HEALTHZ PROFILEZ
		EXPVARZ IPQUEUESZ RAFTZ`) {
		subjects = append(subjects, "SERVER.PING."+name, "SERVER.<id>."+name)
	}
	for name := range strings.FieldsSeq("CONNZ SUBSZ LEAFZ JSZ INFO STATZ") {
		subjects = append(subjects, "ACCOUNT.OPEN."+name)
	}
	subjects = append(subjects, "SERVER.<id>.RELOAD")
	requireSame(t, "system request", both(startBoth(t, config), func(s *server.Server) object {
		c, err := dial(s.Addr(), "SYS")
		if err != nil {
			t.Fatal(err)
		}
		defer c.conn.Close()
		ask := func(subject string) any {
			got, err := c.exchange([]request{{subject: "$SYS.REQ." + subject, body: `{"include_unused":true}`}}, false)
			if err != nil {
				t.Fatal(err)
			}
			return decode([]byte(got[0][0].body))
		}
		id, outcomes := fmt.Sprint(field(ask("SERVER.PING.IDZ"), "id")), object{}
		for _, subject := range subjects {
			response := ask(strings.Replace(subject, "<id>", id, 1))
			outcomes[subject] = object{
				"server": field(response, "server", "name"), "has data": field(response, "data") != missing,
				"error": field(response, "error"),
			}
		}
		return outcomes
	}))
}
