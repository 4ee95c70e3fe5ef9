package system

import (
	"bytes"
	"fmt"

	"github.com/trellismq/trellis/internal/base/panics"
)

// subscribe registers the handlers and subscribes to their subjects.
func (s *System) subscribe() error {
	s.handlers = make(map[string]handler)
	var subjects []string
	add := func(kind, name string, h handler, names ...string) {
		s.handlers[kind+" "+name] = h
		subjects = append(subjects, names...)
	}
	own, all := "$SYS.REQ.SERVER."+s.Broker.ID()+".", "$SYS.REQ.SERVER."+everyServer
	server := func(name string, h handler) { add(kindServer, name, h, own+name, all+"."+name) }
	server(statszSubject, s.answerStatsz)
	server("IDZ", s.answerIDZ)
	server("PROFILEZ", s.answerProfilez)
	for _, e := range s.Server {
		answer := func(r *request) { s.serve(r, func() (any, error) { return e.answerRecovering(s.Log, r.body) }) }
		if e.slow {
			server(e.name, func(r *request) {
				r.header, r.body = bytes.Clone(r.header), bytes.Clone(r.body)
				s.background(func() { answer(r) })
			})
			continue
		}
		server(e.name, answer)
	}
	add(kindServer, "", s.answerStatsz, all)
	add(kindServer, "RELOAD", s.reload, own+"RELOAD")
	add(kindServer, "KICK", s.kick, own+"KICK")
	add(kindServer, "LDM", s.lameDuckClient, own+"LDM")
	for _, e := range s.Account {
		add(kindAccount, e.name, func(r *request) {
			s.serve(r, func() (_ any, err error) {
				defer panics.Recover(s.Log, &err)
				return e.answer(r.account, r.body)
			})
		}, "$SYS.REQ.ACCOUNT.*."+e.name)
	}
	add(kindAccount, "CONNS", s.answerConns, "$SYS.REQ.ACCOUNT.*.CONNS")
	add(kindUser, "INFO", s.answerUserInfo)
	add(kindDebug, "SUBSCRIBERS", s.answerSubscribers)
	for _, subject := range []string{userInfoSubject, subscribersSubject} { // only the requester's server answers these
		if err := s.service.SubscribeLocal(s.account, subject); err != nil {
			return fmt.Errorf("subscription to %q: %w", subject, err)
		}
	}
	for _, subject := range subjects {
		if err := s.service.Subscribe(s.account, subject, ""); err != nil {
			return fmt.Errorf("subscription to %q: %w", subject, err)
		}
	}
	return nil
}

// answerStatsz responds with the server's statistics. Without a reply subject, it publishes them as a heartbeat.
func (s *System) answerStatsz(r *request) {
	switch selected, err := s.selected(r); {
	case err != nil && r.reply != "":
		s.respond(r, nil, err)
	case err != nil, !selected:
	case r.reply == "":
		s.publishStatsz()
	default:
		s.send(s.account, r.reply, s.statsz)
	}
}

// idDocument is the response to IDZ.
type idDocument struct {
	Name string `json:"name"`
	Host string `json:"host"`
	ID   string `json:"id"`
}

func (s *System) answerIDZ(r *request) {
	if r.reply == "" {
		return
	}
	s.send(s.account, r.reply, func(sv *serverInfo) any { return &idDocument{sv.Name, sv.Host, sv.ID} })
}

// answerConns responds with the account's connection count, if it has connections on this server.
func (s *System) answerConns(r *request) {
	var asked struct {
		Account string `json:"acc"`
	}
	if decode(r.body, &asked) != nil || r.reply == "" || asked.Account != "" && asked.Account != r.account {
		return
	}
	state, known := s.Broker.InspectAccount(r.account)
	if !known || state.Connections == 0 {
		return
	}
	s.send(s.account, r.reply, func(sv *serverInfo) any {
		// Counting under sendMu keeps a stale count from following a newer event.
		statistics, _ := s.AccountStatistics(r.account)
		return s.connsAdvisory(statistics)(sv)
	})
}
