package line

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/moduletest"
)

func TestLifeCycle(t *testing.T) {
	t.Parallel()
	moduletest.Run(t, moduletest.Suite{Modules: []module.Module{Module()}, Setup: setup})
}

func setup(t *testing.T) moduletest.Setup {
	first, second := freeAddress(t), freeAddress(t)
	return moduletest.Setup{
		Enabled: listenOn(first), Changed: listenOn(second), Disabled: "modules { line {} }",
		Observe: func(*program.Server) moduletest.State {
			switch onFirst, onSecond := listens(first), listens(second); {
			case onFirst && onSecond:
				return "on both ports"
			case onFirst:
				return moduletest.Enabled
			case onSecond:
				return moduletest.Changed
			}
			return moduletest.Off
		},
	}
}

func listens(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func TestMessagesPassBetweenProtocolsAndStayText(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	nc := s.nats()
	sub, err := nc.Subscribe("ask", func(m *nats.Msg) { nc.Publish(`back\n`, append(m.Data, "\r\nmsg forged x"...)) })
	if err != nil || nc.FlushTimeout(timeout) != nil {
		t.Fatal(err)
	}
	defer sub.Unsubscribe()
	s.dial().
		exchange("\ufeffsub back\\\\n\r\n\r\n", "ok").
		exchange(`pub ask one\ntwo`+"\n", "ok", `msg back\\n one\ntwo\r\nmsg forged x`).
		exchange(`pub a\r\nPUB b`+"\n"+`sub a\nb`+"\n", "error invalid_subject", "error invalid_subject").
		exchange("sub a\nunsub a\npub a unheard\nsecret\n", "ok", "ok", "ok", "error protocol a line begins").
		expectClosed()
}

const users = `authorization { timeout: 30, users: [
	{ user: ann, password: "open sesame", permissions: { publish: "ok.>", subscribe: "ok.>" } }
	{ user: bob, password: secret, allowed_connection_types: [STANDARD] }
	{ user: cy, password: secret, allowed_connection_types: [MODULE] }
] }`

func TestLoginsApply(t *testing.T) {
	t.Parallel()
	s := start(t, users)
	for _, line := range []string{"pub ok.a text", "sub ok.a", "login ann wrong", "login bob secret"} {
		s.dial().exchange(line+"\n", "error authentication").expectClosed()
	}
	s.dial().exchange("login cy secret\n", "ok")
	connz := s.page("/connz?auth=true&user=cy")
	for _, want := range []string{`"type": *"module"`, `"lang": *"line"`, `"authorized_user": *"cy"`} {
		if !regexp.MustCompile(want).MatchString(connz) {
			t.Errorf("/connz lacks %s:\n%s", want, connz)
		}
	}
}

func TestPermissionsAndLimitsApply(t *testing.T) {
	t.Parallel()
	start(t, "max_payload: 10, max_subscriptions: 1\n"+users).dial().exchange("login ann open sesame\n", "ok").
		exchange("pub other text\nsub other\n", "error publish_denied", "error subscribe_denied").
		exchange("sub ok.a\nsub ok.b\n", "ok", "error subscription_limit").
		exchange("pub ok.a 0123456789\n", "ok", "msg ok.a 0123456789").
		exchange("pub ok.a 0123456789x\n", "error payload_limit").expectClosed()
}

func TestReloadChecksClientsAgain(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	anonymous := s.dial().exchange("sub a\n", "ok")
	if err := s.ReloadConfig(s.config(users)); err != nil {
		t.Fatal(err)
	}
	anonymous.exchange("", "error authentication").expectClosed()
	ann := s.dial().exchange("login ann open sesame\nsub ok.a\n", "ok", "ok")
	if err := s.ReloadConfig(s.config(strings.ReplaceAll(users, "ok.>", "new.>"))); err != nil {
		t.Fatal(err)
	}
	ann.exchange("", "error subscribe_denied").exchange("pub ok.a x\npub new.a x\n", "error publish_denied", "ok")
}

func TestReloadMovesTheListenerUnlessThePortIsInUse(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	c, other := s.dial().exchange("sub a\n", "ok"), start(t, "")
	s.address = other.address
	if err := s.ReloadConfig(s.config("")); err == nil || !strings.Contains(err.Error(), other.address) {
		t.Fatalf("error %v", err)
	}
	c.exchange("pub a still\n", "ok", "msg a still")
	other.Shutdown()
	if err := s.ReloadConfig(s.config("")); err != nil {
		t.Fatal(err)
	}
	c.expectClosed()
	s.dial().exchange("sub a\n", "ok")
}

func TestMetricCountsLines(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	s.dial().exchange("sub a\npub b x\n", "ok", "ok")
	if page := s.page("/metrics"); !regexp.MustCompile(`(?m)^gnatsd_line_lines_total\{.*\} 2$`).MatchString(page) {
		t.Errorf("the metrics are:\n%s", page)
	}
}

func TestCommandPublishesOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	s, run := start(t, users), Module().Commands[0].Run
	subscriber, ann := s.dial().exchange("login cy secret\nsub ok.>\n", "ok", "ok"), "ann:open%20sesame@"+s.address
	for want, args := range map[string][]string{
		"usage":           {ann, "ok.a"},
		"authentication":  {s.address, "ok.a", "text"},
		"publish_denied":  {ann, "other", "text"},
		"invalid_subject": {ann, "ok.a\nsub", "text"},
		"blank":           {ann, "ok.a b", "text"},
	} {
		if err := run(t.Context(), args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", args, err, want)
		}
	}
	if err := run(t.Context(), []string{ann, "ok.a", "one\npub ok.b two"}); err != nil {
		t.Fatal(err)
	}
	subscriber.exchange("", `msg ok.a one\npub ok.b two`)
}
