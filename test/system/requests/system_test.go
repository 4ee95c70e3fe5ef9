//go:build integration

package requests

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func startWithModules(s *site) {
	s.config = `modules { declare { streams: [{ name: D, account: APP }] } }`
	if len(s.servers) == 1 {
		s.config += "\nstreaming { user: app }"
	}
	startWithStream(s)
}

func systemKinds() []kind {
	rescue := fieldsIn("plugins/streams/streamhost/requests.go", "encodedRescue")
	declare := fieldsIn("plugins/declare/endpoints.go", "request")
	history := fieldsIn("plugins/console/internal/history/ring.go", "Request")
	all := []kind{
		serverKind("CONNZ", `{"subscriptions":true,"auth":true,"offset":1}`, fieldsOf[monitor.ConnzOptions]()),
		serverKind("SUBSZ", `{"subscriptions":true,"offset":1}`, fieldsOf[monitor.SubszOptions]()),
		serverKind("ROUTEZ", `{}`, fieldsOf[monitor.RoutezOptions]()),
		serverKind("GATEWAYZ", `{}`, fieldsOf[monitor.GatewayzOptions]()),
		serverKind("LEAFZ", `{}`, fieldsOf[monitor.LeafzOptions]()),
		serverKind("ACCOUNTZ", `{}`, fieldsOf[monitor.AccountzOptions]()),
		serverKind("JSZ", `{"accounts":true,"consumer":true,"offset":1}`, fieldsOf[monitor.JszOptions]()),
		serverKind("HEALTHZ", `{"account":"APP","stream":"S"}`, fieldsOf[monitor.HealthzOptions]()),
		serverKind("IPQUEUESZ", `{}`, fieldsOf[monitor.IPQueueszOptions]()),
		serverKind("RAFTZ", `{}`, fieldsIn("server/node/endpoints.go", "raftzOptions")),
		serverKind("TRANSFERZ", `{"account":"APP","stream":"S","offset":1}`, fieldsOf[monitor.ConsumerzOptions]()),
		serverKind("STREAMZ", `{"account":"APP","stream":"S","offset":1}`, fieldsOf[monitor.ConsumerzOptions]()),
		serverKind("CONSOLE.HISTORY", `{"seconds":60}`, history).refusedWith("no console"),
		serverKind("CONSUMERZ", `{"account":"APP","stream":"S","offset":1}`, fieldsOf[monitor.ConsumerzOptions]()),
		serverKind("TRANSFORMZ", `{"subject":"id.a","account":"APP"}`, fieldsOf[monitor.TransformzOptions]()),
		serverKind("DOCTOR", `{}`, fieldsOf[doctor.Request]()),
		serverKind("DOCTOR.ACCEPT", `{"name":"APP/S"}`, fieldsOf[doctor.AcceptRequest]()).refusedWith("APP/S"),
		serverKind("CLUSTER.RESCUE", `{}`, rescue).refusedWith("cluster"),
		serverKind("STORE.MOVE", `{"from":"default","to":"memory"}`, fieldsOf[storemove.Request]()),
		serverKind("STORE.INSPECT", `{}`, fieldsOf[streamhost.InspectRequest]()),
		serverKind("STREAMING.RESCUE", `{}`, rescue).refusedWith("(?i)streaming"),
		serverKind("STREAMING.LOST", `{"channel":"c"}`, fieldsOf[streamhost.StreamingLostRequest]()).
			refusedWith("(?i)streaming|0 channels"),
		serverKind("DECLARE.STATUS", `{}`, declare),
		serverKind("DECLARE.APPLY", `{}`, declare),
		serverKind("DECLARE.COMPARE", `{}`, fieldsIn("plugins/declare/agreement.go", "question")),
		{
			name: "AUTH.TEST", valid: `{"user":"app","password":"pw","address":"127.0.0.1"}`,
			fields: fieldsOf[observe.Login](),
			send:   func(s *site, body string) error { return s.post("AUTH.TEST", body) },
		},
		{
			name: "CONFIG.ORIGIN", valid: `{}`,
			send: func(s *site, body string) error { return s.post("CONFIG.ORIGIN", body) },
		},
		systemKind("PROFILEZ", "$SYS.REQ.SERVER.<id>.PROFILEZ", `{"name":"threadcreate"}`,
			fieldsIn("plugins/system/profile.go", "profilezOptions")),
		systemKind("RELOAD", "$SYS.REQ.SERVER.<id>.RELOAD", `{}`, nil),
		systemKind("INFO of an account", "$SYS.REQ.ACCOUNT.APP.INFO", `{}`, nil),
		systemKind("CONNZ of an account", "$SYS.REQ.ACCOUNT.APP.CONNZ", `{}`, fieldsOf[monitor.ConnzOptions]()),
		systemKind("SUBSZ of an account", "$SYS.REQ.ACCOUNT.APP.SUBSZ", `{}`, fieldsOf[monitor.SubszOptions]()),
		systemKind("JSZ of an account", "$SYS.REQ.ACCOUNT.APP.JSZ", `{}`, fieldsOf[monitor.JszOptions]()),
	}
	for _, verb := range []string{"VARZ", "EXPVARZ", "BUILDZ", "STOREZ", "DOCTOR.REPORT", "CONFIG.RELOAD"} {
		all = append(all, serverKind(verb, `{}`, nil))
	}
	for _, verb := range append([]string{observe.Reload.Name()}, observe.Verbs...) {
		valid := `{"scope":"cluster","name":"id","tap":"t","rate":2}`
		all = append(all, serverKind(verb, valid, fieldsOf[observe.Request]()))
	}
	return append(all, noticeKinds()...)
}

// noticeKinds returns the messages of other servers, and the requests that a server answers only if they concern it.
func noticeKinds() []kind {
	return []kind{
		noticeKind("STATSZ", "$SYS.REQ.SERVER.PING", `{}`, fieldsIn("plugins/system/filter.go", "filter")),
		noticeKind("STATZ", "$SYS.REQ.ACCOUNT.PING.STATZ", `{}`, fieldsOf[monitor.AccstatzOptions]()),
		noticeKind("CONNS", "$SYS.REQ.ACCOUNT.APP.CONNS", `{"acc":"APP"}`, nil),
		noticeKind("KICK", "$SYS.REQ.SERVER.<id>.KICK", `{"cid":9999}`, nil),
		noticeKind("LDM", "$SYS.REQ.SERVER.<id>.LDM", `{"cid":9999}`, nil),
		noticeKind("NSUBS", "$SYS.REQ.ACCOUNT.NSUBS", `{"acc":"APP","subject":"a"}`,
			fieldsIn("plugins/system/subscribers.go", "subscriberQuery")),
		noticeKind("pause", "$SYS._INBOX_.<id>.PAUSE", `{"account":"APP","subject":"p"}`, fieldsOf[pause.Request]()),
		noticeKind("report", "$SYS.SERVER.OTHER.STATSZ", `{"server":{"id":"OTHER","name":"o","cluster":"C1"}}`,
			fieldsIn("plugins/system/cluster.go", "peerReport")),
	}
}

// serverKind returns a request that is sent both on the admin socket and in the system account.
func serverKind(verb, valid string, fields document) kind {
	k := systemKind(verb, "$SYS.REQ.SERVER.<id>."+verb, valid, fields)
	inAccount := k.send
	k.send = func(s *site, body string) error {
		err := s.post(verb, body)
		if strings.Contains(body, `"leader_only":true`) { // the other servers are silent
			return err
		}
		return errors.Join(err, inAccount(s, body))
	}
	return k
}

func (s *site) withID(subject string) string {
	return strings.Replace(subject, "<id>", s.servers[0].ID(), 1)
}

func systemKind(name, subject, valid string, fields document) kind {
	send := func(s *site, body string) error { return errorIn(s.request(s.sys, s.withID(subject), body)) }
	return kind{name: name, valid: valid, fields: fields, send: send}
}

// noticeKind returns a kind that may get no response. The next request must get one.
func noticeKind(name, subject, valid string, fields document) kind {
	send := func(s *site, body string) error {
		s.require(s.sys.PublishRequest(s.withID(subject), "nobody", []byte(body)))
		time.Sleep(moment)
		return errorIn(s.request(s.sys, s.withID("$SYS.REQ.SERVER.<id>.STATSZ"), ""))
	}
	return kind{name: name, valid: valid, fields: fields, send: send}
}

// post sends a request on the admin socket, and returns the error in the response.
func (s *site) post(verb, body string) error {
	ctx := hostnet.WithNetwork(context.Background(), vnet.Current().Host("client"))
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := admin.Socket(s.socket).Exchange(ctx, verb, []byte(body), nil)
	if _, answered := errors.AsType[admin.ServerError](err); !answered {
		s.require(err)
	}
	return err
}
