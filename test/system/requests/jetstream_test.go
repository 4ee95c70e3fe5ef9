//go:build integration

package requests

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/test/kit/poll"
)

const (
	plainStream = `{"name":"T#","subjects":["T#.>"],"num_replicas":3,"allow_direct":true}`
	fullStream  = `{"name":"T#","subjects":["T#.>"],"num_replicas":3,"max_msgs":100,"max_age":3600000000000,
		"max_msgs_per_subject":2,"placement":{"tags":["tag"]},"allow_direct":true,"allow_msg_ttl":true,
		"subject_transform":{"src":"T#.*","dest":"T#.{{wildcard(1)}}"},"republish":{"src":"T#.>","dest":"out.>"},
		"metadata":{"trellis.store":"","_nats.req.level":"1"}}`
	upstream = `{"name":"S","subject_transforms":[{"src":"S.*","dest":"t.{{wildcard(1)}}"}]}`
	external = `{"name":"S","external":{"api":"api#","deliver":"to#"},"consumer":{"name":"C","deliver_subject":"d#"}}`

	pullConsumer = `{"name":"C#","durable_name":"C#","ack_policy":"explicit","filter_subjects":["S.a","S.b"],
		"max_deliver":3,"sample_freq":"100%"}`
	pushConsumer = `{"durable_name":"C#","ack_policy":"all","deliver_subject":"push.#","flow_control":true,
		"idle_heartbeat":1000000000,"rate_limit_bps":1000000,"replay_policy":"original","max_deliver":3,
		"backoff":[1000000000,2000000000],"max_ack_pending":10,"inactive_threshold":60000000000}`
	pinnedConsumer = `{"durable_name":"C#","ack_policy":"explicit","priority_groups":["g"],
		"priority_policy":"pinned_client","priority_timeout":1000000000}`
)

// startWithStream starts servers with the stream S, which has some messages and the consumer C.
func startWithStream(s *site) {
	s.start(accounts + `deployments { accounts: [APP], max_modules: 1000 }
		transforms: [{ name: id, driver: identity, on: publish, subjects: "id.>" }]`)
	s.createStream("S")
	s.require(s.call("CONSUMER.CREATE.S.C", consumerRequest(`{"durable_name":"C","ack_policy":"explicit"}`)))
	s.require(s.call("CONSUMER.MSG.NEXT.S.C", "1"))
}

func (s *site) createStream(name string) {
	poll.Until(s.t, func() error { return s.call("STREAM.CREATE."+name, strings.ReplaceAll(plainStream, "T#", name)) })
	for _, token := range []string{".a", ".b", ".a"} {
		s.require(errorIn(s.request(s.app, name+token, `{"n":1}`)))
	}
}

// useStream writes to the stream T#, and reads it. Its settings may refuse either.
func (s *site) useStream() {
	for range 3 {
		s.require(s.app.PublishRequest(s.expand("T#.a"), "nobody", []byte("x")))
	}
	if s.call("CONSUMER.CREATE.T#.U", `{"stream_name":"T#","config":{"ack_policy":"explicit"}}`) == nil {
		s.useConsumer("T#.U")
	}
	_ = s.call("STREAM.MSG.GET.T#", `{"last_by_subj":"T#.a"}`)
	_ = s.call("STREAM.INFO.T#", `{"deleted_details":true}`) // there may be too many to list
	s.require(s.call("STREAM.INFO.T#", `{"subjects_filter":">"}`))
}

// useConsumer receives and acknowledges messages, if the consumer's settings let it deliver any.
func (s *site) useConsumer(name string) {
	sub := s.subscribe("push.#")
	for _, pull := range []string{`{"batch":4,"expires":100000000}`, `{"group":"g","expires":100000000}`} {
		s.require(s.app.PublishRequest(s.expand("$JS.API.CONSUMER.MSG.NEXT."+name), sub.Subject, []byte(pull)))
	}
	for _, ack := range []string{"-NAK", "+WPI", "+ACK", "+TERM"} {
		m, err := sub.NextMsg(moment)
		if err != nil {
			break
		}
		_ = m.Respond([]byte(ack)) // a status has no reply subject
	}
	_ = s.call("CONSUMER.INFO."+name, "")
}

// apiKind returns a kind of JetStream request. Its name begins with the operation.
func apiKind(name, valid string, fields document) kind {
	send := func(s *site, body string) error { return s.call(strings.Fields(name)[0], body) }
	return kind{name: name, valid: valid, fields: fields, send: send}
}

// after returns the kind with a step before each request.
func (k kind) after(prepare func(*site)) kind {
	send := k.send
	k.send = func(s *site, body string) error {
		prepare(s)
		return send(s, body)
	}
	return k
}

// then returns the kind with a step after each accepted request.
func (k kind) then(use func(*site)) kind {
	send := k.send
	k.send = func(s *site, body string) error {
		err := send(s, body)
		if err == nil {
			use(s)
		}
		return err
	}
	return k
}

func (k kind) within(member string) kind {
	k.only = member
	return k
}

func (k kind) refusedWith(pattern string) kind {
	k.refusal = pattern
	return k
}

func newStream(s *site) { s.createStream("T#") }

func streamKinds() []kind {
	fields := fieldsOf[api.StreamRequest]()
	create := func(variant, members string, fields document) kind {
		valid := `{"name":"T#","num_replicas":3,` + members + "}"
		return apiKind("STREAM.CREATE.T# "+variant, valid, fields).then((*site).useStream)
	}
	return []kind{
		apiKind("STREAM.CREATE.T#", fullStream, fields).then((*site).useStream),
		apiKind("STREAM.UPDATE.T#", fullStream, fields).after(newStream).then((*site).useStream),
		create("mirror", `"mirror":`+upstream, fields).within("mirror"),
		create("source", `"sources":[`+upstream+"]", fields).within("sources"),
		create("external", `"sources":[`+external+`,{"name":"S","filter_subject":"S.a"}]`, nil).within("sources"),
		create("queue", `"subjects":["T#.>"],"storage":"memory","retention":"workqueue","discard":"new","first_seq":5,
			"max_bytes":10000,"max_age":1000000000,"subject_delete_marker_ttl":1000000000`, nil),
	}
}

func consumerRequest(config string) string { return `{"stream_name":"S","config":` + config + "}" }

func newConsumer(config string) func(*site) {
	return func(s *site) { s.require(s.call("CONSUMER.CREATE.S.C#", consumerRequest(config))) }
}

func consumerKinds() []kind {
	fields := fieldsOf[api.ConsumerCreateRequest]()
	use := func(s *site) { s.useConsumer("S.C#") }
	create := func(name, config string, fields document) kind {
		return apiKind(name, consumerRequest(config), fields).then(use)
	}
	pull := newConsumer(pullConsumer)
	pinned := newConsumer(pinnedConsumer)
	return []kind{
		create("CONSUMER.CREATE.S.C#", pullConsumer, fields),
		create("CONSUMER.CREATE.S.C# update", pullConsumer, fields).after(use).after(pull),
		create("CONSUMER.DURABLE.CREATE.S.C#", pushConsumer, nil),
		create("CONSUMER.CREATE.S.C# pinned", pinnedConsumer, nil),
		create("CONSUMER.CREATE.S.C#.S.a",
			`{"filter_subject":"S.a","deliver_policy":"by_start_sequence","opt_start_seq":2}`, nil),
		create("CONSUMER.CREATE.S", `{"name":"C#","deliver_subject":"push.#","direct":true,"sourcing":true,
			"deliver_policy":"by_start_time","opt_start_time":"`+sampleTime+`"}`, nil),
		create("CONSUMER.CREATE.S.C# metadata", `{"ack_policy":"explicit","max_deliver":1,"metadata":{
			"trellis.filter":"json.n > 0","trellis.order_by":"subject","trellis.dead_letter":"dead.#"}}`, nil),
		apiKind("CONSUMER.PAUSE.S.C#", `{}`, fieldsOf[api.ConsumerPauseRequest]()).after(pull).then(use),
		apiKind("CONSUMER.RESET.S.C#", `{}`, fieldsOf[api.ConsumerResetRequest]()).after(pull).then(use),
		apiKind("CONSUMER.UNPIN.S.C#", `{"group":"g"}`, fieldsOf[api.ConsumerUnpinRequest]()).after(pinned),
		apiKind("CONSUMER.DELETE.S.C#", `{}`, nil).after(pull),
		kind{
			name: "pull", valid: `{"batch":5,"expires":1000000000,"group":"g"}`, fields: fieldsOf[api.PullRequest](),
			send: sendPull,
		}.after(pinned),
		kind{name: "nak", valid: `{"delay":1000}`, send: sendNak}.after(pull).then(use),
	}
}

// sendPull keeps its inbox for a moment, for the heartbeats.
func sendPull(s *site, body string) error {
	sub := s.subscribe("pull.#")
	s.require(s.app.PublishRequest(s.expand("$JS.API.CONSUMER.MSG.NEXT.S.C#"), sub.Subject, []byte(body)))
	m, err := sub.NextMsg(patience)
	s.require(err)
	time.Sleep(moment)
	return errorIn(m)
}

func sendNak(s *site, body string) error {
	m := s.request(s.app, "$JS.API.CONSUMER.MSG.NEXT.S.C#", "1")
	return errorIn(s.request(s.app, m.Reply, "-NAK "+body))
}

func operationKinds() []kind {
	get := fieldsOf[api.MsgGetRequest]()
	change := func(name, valid string, fields document) kind {
		return apiKind(name, valid, fields).after(newStream).then((*site).useStream)
	}
	return append([]kind{
		apiKind("INFO", `{}`, nil),
		apiKind("STREAM.NAMES", `{}`, fieldsOf[api.StreamsRequest]()),
		apiKind("STREAM.LIST", `{}`, fieldsOf[api.StreamsRequest]()),
		apiKind("STREAM.INFO.S", `{"subjects_filter":">"}`, fieldsOf[api.StreamInfoRequest]()),
		apiKind("STREAM.MSG.GET.S", `{"next_by_subj":"S.a"}`, get),
		apiKind("DIRECT.GET.S batch", `{"next_by_subj":"S.*","batch":2}`, get),
		apiKind("DIRECT.GET.S last", `{"multi_last":["S.*"]}`, get),
		apiKind("STREAM.TRANSFERS.S", `{}`, fieldsOf[api.ConsumerPageRequest]()),
		apiKind("CONSUMER.NAMES.S", `{}`, fieldsOf[api.ConsumerPageRequest]()),
		apiKind("CONSUMER.LIST.S", `{}`, fieldsOf[api.ConsumerPageRequest]()),
		apiKind("CONSUMER.INFO.S.C", `{}`, nil),
		apiKind("CONSUMER.UNACKED.S.C", `{}`, fieldsIn("plugins/jetstream/api_unacked.go", "unackedRequest")),
		apiKind("STREAM.DELETE.T#", `{}`, nil).after(newStream),
		apiKind("STREAM.SNAPSHOT.S", `{"deliver_subject":"chunks.#"}`, fieldsOf[api.SnapshotRequest]()).
			after(func(s *site) { s.subscribe("chunks.#") }).then(func(*site) { time.Sleep(moment) }),
		change("STREAM.PURGE.T#", `{}`, fieldsOf[api.PurgeRequest]()),
		change("STREAM.PURGE.T# subject", `{"filter":"T#.a"}`, fieldsOf[api.PurgeRequest]()),
		change("STREAM.PURGE.T#.LOST", `{"apply":true}`, fieldsOf[engine.Declaration]()),
		change("STREAM.MSG.DELETE.T#", `{"seq":2}`, fieldsOf[api.MsgDeleteRequest]()),
		operatorKind("ACCOUNT.STREAM.LIST", `{}`, fieldsIn("plugins/jetstream/api_directory.go", "directoryRequest")),
		operatorKind("ACCOUNT.PURGE.NONE", `{}`, nil),
	}, clusterKinds()...)
}

// operatorKind is apiKind for the system account.
func operatorKind(name, valid string, fields document) kind {
	send := func(s *site, body string) error {
		m, err := s.sys.Request("$JS.API."+name, []byte(body), 15*time.Second)
		if len(s.servers) == 1 && errors.Is(err, nats.ErrTimeout) { // as in nats-server
			return fmt.Errorf("only in a cluster: %w", err)
		}
		s.require(err)
		return errorIn(m)
	}
	return kind{name: name, valid: valid, fields: fields, send: send}
}

// clusterKinds returns the requests that move leaders and replicas. There is no spare server to move a replica to.
func clusterKinds() []kind {
	const source = "plugins/jetstream/cluster_admin.go"
	peer := fieldsIn(source, "peerRequest")
	stepDown := object{"placement": fieldsOf[api.Placement]()}
	all := []kind{
		apiKind("STREAM.LEADER.STEPDOWN.S", `{}`, stepDown),
		apiKind("CONSUMER.LEADER.STEPDOWN.S.C", `{}`, stepDown),
		operatorKind("META.LEADER.STEPDOWN", `{}`, stepDown),
		apiKind("STREAM.PEER.REMOVE.S", `{"peer":"n9"}`, peer),
		apiKind("STREAM.PEER.EVACUATE.S", `{"peer":"n9"}`, peer),
		apiKind("CONSUMER.PEER.REMOVE.S.C", `{"peer":"n9"}`, peer),
		apiKind("CONSUMER.PEER.EVACUATE.S.C", `{"peer":"n9"}`, peer),
		apiKind("STREAM.CANCEL_MOVE.S", `{}`, nil),
		operatorKind("SERVER.REMOVE", `{"peer":"n9"}`, peer),
		operatorKind("SERVER.EVACUATE", `{"peer":"n9"}`, peer),
		operatorKind("META.RESCUE", `{"quorum_needed":2}`, nil),
		operatorKind("ACCOUNT.STREAM.MOVE.APP.S", `{"server":"n2"}`, fieldsIn(source, "moveRequest")),
		operatorKind("ACCOUNT.STREAM.CANCEL_MOVE.APP.S", `{}`, nil),
	}
	for i := range all {
		all[i].refusal = "only in a cluster|clustering support required|not a member|in progress|suitable peers|leader"
	}
	return all
}
