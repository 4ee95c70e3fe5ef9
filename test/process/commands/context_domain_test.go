//go:build integration

package commands

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// contextUse is a use of a command with a context that names another domain than its server's.
type contextUse struct {
	args string
	// sends is the subject that the command must send to, in which API stands for the context's prefix.
	sends string
	// prints is part of the output of a command that needs no domain, or that refuses every context.
	prints string
}

// contextUses lists what a command needs in order to connect. A use without sends and prints must refuse the context,
// and so must a command that is not listed.
var contextUses = map[string][]contextUse{
	"pub":           {{args: "plain x", sends: "plain"}, {args: "$JS.API.STREAM.PURGE.S {}"}},
	"request":       {{args: "plain x", sends: "plain"}, {args: "$JS.API.STREAM.PURGE.S {}"}},
	"sub":           {{args: "quiet --timeout 1ms", prints: "quiet"}},
	"bench pub":     {{args: "plain --msgs 1", sends: "plain"}},
	"bench sub":     {{args: "denied --msgs 1", prints: "Permissions Violation"}},
	"bench request": {{args: "plain --msgs 1", sends: "plain"}},
	"plugin test": {
		{args: "SCRIPT --replay S --subjects S", sends: "API.STREAM.INFO.S"},
		{args: "SCRIPT --message S --subjects S", prints: "but only --replay connects"},
	},
	"plugin explain": {
		{args: "orders"}, {args: "orders --monitor MONITOR", prints: "but --monitor chooses the server"},
	},
	"plugin deploy":      {{args: "mask SCRIPT --on publish --subjects orders"}},
	"plugin remove":      {{args: "mask"}, {args: "--all --owner $G"}},
	"plugin rollback":    {{args: "mask"}},
	"plugin reload":      {{args: "mask"}, {args: "mask --all"}},
	"plugin logs":        {{args: "mask"}},
	"plugin tap":         {{args: "mask"}},
	"plugin quarantine":  {{args: "mask"}},
	"store move":         {{args: "--from a --to b"}},
	"store declare-lost": {{args: "--stream S", sends: "API.STREAM.PURGE.S.LOST"}, {args: "--channel c"}},
}

var contextFlag = regexp.MustCompile(`(?m)^\s+(--(?:[a-z]+-)?context) [A-Z]`)

func TestEveryCommandActsInTheDomainOfItsContextOrRefusesIt(t *testing.T) {
	t.Parallel()
	untried := len(contextUses)
	for name, help := range helpOfAllCommands(t) {
		var flags []string
		for _, match := range contextFlag.FindAllStringSubmatch(help, -1) {
			flags = append(flags, match[1], "prod")
		}
		if flags == nil {
			continue
		}
		uses, isListed := contextUses[name]
		if isListed {
			untried--
		} else {
			uses = []contextUse{{}}
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, use := range uses {
				use.try(t, slices.Concat(strings.Fields(name), flags))
			}
		})
	}
	if untried > 0 {
		t.Errorf("%d commands of contextUses were not found with a flag for a context", untried)
	}
}

// try runs a command against a server of the domain "hub", with each way to name another JetStream.
func (use contextUse) try(t *testing.T, words []string) {
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: data, domain: hub }
		authorization { users: [{ user: ann, password: p, permissions { subscribe { deny: denied } } }] }`})
	spy := natsgo.Connect(t, s.URL("ann:p"))
	sent := make(chan string, 1000)
	succeeded(spy.Subscribe(">", func(m *nats.Msg) {
		if !strings.HasPrefix(m.Subject, nats.InboxPrefix) {
			sent <- m.Subject
			_ = m.Respond([]byte(`{"error":{"code":404,"description":"none"}}`)) // a publish has no reply subject
		}
	}))(t)
	if err := spy.Flush(); err != nil {
		t.Fatal(err)
	}
	script := file(t, "keep.js", "export default () => {}")
	for arg := range strings.FieldsSeq(use.args) {
		words = append(words, strings.NewReplacer("SCRIPT", script, "MONITOR", "http://"+s.Addr()).Replace(arg))
	}
	for _, c := range []struct{ field, value, prefix string }{
		{"jetstream_domain", "site", "$JS.site.API"},
		{"jetstream_api_prefix", "$JS.site.API", "$JS.site.API"},
		{"jetstream_api_prefix", "imported", "imported"},
	} {
		fields := contextFields{"url": s.URL(""), "user": "ann", "password": "p", c.field: c.value}
		r := withContext(t, fields, words...).run(t)
		subjects := sentSoFar(t, spy, sent)
		var want []string
		switch {
		case use.sends != "":
			want = []string{strings.Replace(use.sends, "API", c.prefix, 1)}
		case use.prints != "":
			r.expect(t, r.code, use.prints)
		default:
			r.expect(t, r.code, c.field, "Use a context")
			if r.code == succeeds {
				t.Errorf("%q succeeds with %s", words, c.field)
			}
		}
		if !slices.Equal(slices.Compact(subjects), want) {
			t.Errorf("%q with %s %s sends to %q, want %q\n%s", words, c.field, c.value, subjects, want, r.stderr)
		}
	}
}

// sentSoFar returns the subjects that the spy has got before a message of its own.
func sentSoFar(t *testing.T, spy *nats.Conn, sent <-chan string) (subjects []string) {
	if err := spy.Publish("end", nil); err != nil {
		t.Fatal(err)
	}
	for {
		select {
		case subject := <-sent:
			if subject == "end" {
				return subjects
			}
			subjects = append(subjects, subject)
		case <-time.After(server.Patience):
			t.Fatal("the spy's own message is lost")
		}
	}
}

func TestTheContextOfASiteNeverChangesTheHub(t *testing.T) {
	t.Parallel()
	const common = `system_account: SYS, deployments { accounts: [APP] }
		accounts {
			APP { jetstream: enabled, users: [{ user: app, password: p }] }
			SYS { users: [{ user: sys, password: p }] }
		}
		`
	address := freeport.Addr(t)
	hub := server.Start(t, server.Options{Config: common + fmt.Sprintf(`server_name: hub1
		jetstream { store_dir: data, domain: hub }, leafnodes { listen: %q }`, address)})
	site := server.Start(t, server.Options{Config: common + fmt.Sprintf(`server_name: site1
		jetstream { store_dir: data, domain: site }, leafnodes { remotes: [
			{ url: "nats://app:p@%s", account: APP }, { url: "nats://sys:p@%[1]s", account: SYS }
		] }`, address)})
	in := func(domain string, s *server.Server, user, args string) result {
		fields := contextFields{"url": s.URL(""), "user": user, "password": "p", "jetstream_domain": domain}
		return withContext(t, fields, append(strings.Fields(args), "--context", "prod")...).run(t)
	}
	const deploy = " --driver identity --on publish --subjects orders"
	in("hub", hub, "app", "plugin deploy mask"+deploy).expect(t, succeeds)
	in("hub", hub, "app", "plugin deploy central"+deploy).expect(t, succeeds)
	in("site", site, "app", "plugin deploy mask"+deploy).expect(t, succeeds)
	js := succeeded(natsgo.Connect(t, site.URL("app:p")).JetStream())(t)
	succeeded(js.AddStream(&nats.StreamConfig{Name: "S"}))(t)
	poll.Until(t, func() error { // both accounts cross the leaf node connection
		stream := in("site", hub, "app", "store declare-lost --stream S")
		servers := in("hub", hub, "sys", "request $SYS.REQ.SERVER.PING.IDZ {} --replies 2")
		if stream.code != succeeds || !strings.Contains(servers.stdout, "site1") {
			return fmt.Errorf("the hub does not reach the site: %v, %v", stream, servers)
		}
		return nil
	})

	in("site", hub, "app", "plugin remove mask").expect(t, fails, `is in the domain "hub"`, `a server of "site"`)
	in("site", site, "app", "plugin remove mask").expect(t, succeeds)
	in("hub", hub, "sys", "plugin explain orders --account APP").expect(t, succeeds, "mask", "central")
	for _, args := range []string{"plugin explain orders --account APP", "plugin status", "doctor"} {
		r := in("site", site, "sys", args).expect(t, succeeds)
		if strings.Contains(r.stdout, "mask") || strings.Contains(r.stdout, "hub1") {
			t.Errorf("%s shows the hub, or the removed mask:\n%s", args, r.stdout)
		}
	}
}
