//go:build integration

package sessions

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/httpapi"
	"github.com/trellismq/trellis/plugins/webhooks"
	"github.com/trellismq/trellis/sdk/option"
)

// values has the values of options by name. Function config replaces the placeholders, such as <mqtt>.
type values map[string]string

// change replaces some options of a block with others.
type change struct {
	block         string
	before, after values
	needsRestart  bool
}

// The changes that the clients or the ledger must follow.
var (
	streamReplicas = &change{"mqtt", nil, values{"stream_replicas": "3"}, false}
	mqttDomain     = &change{"mqtt", nil, values{"js_domain": domain}, true}
	mqttAddress    = &change{"mqtt", values{"listen": `"<mqtt>"`}, values{"host": `"<host>"`, "port": "<port>"}, true}
	mqttTLS        = &change{"mqtt", nil, values{"tls": `{ <pair>, ca_file: "<ca>", verify: true }`}, true}
	mqttAnonymous  = &change{"mqtt", nil, values{"no_auth_user": "app"}, true}
	rejectQoS2     = &change{"mqtt", nil, values{"reject_qos2_publish": "true"}, true}
	sessionExpiry  = &change{"mqtt", nil, values{"max_session_expiry": `"4m"`}, true}
	downgradeQoS2  = &change{"mqtt", nil, values{"downgrade_qos2_subscribe": "true"}, true}

	httpAddress = &change{"httpapi", values{"listen": `"<http>"`}, values{"listen": `"<second http>"`}, false}
	httpCookies = &change{"httpapi", nil, values{
		"user_cookie": "u", "pass_cookie": "p", "token_cookie": "t", "jwt_cookie": "j", "allowed_origins": quote(origin),
	}, false}

	hookConsumer = &change{"webhook", values{"consumer": firstHook}, values{"consumer": secondHook}, false}
	hookSecret   = &change{"webhook", values{"secrets": quote(oldSecret)}, values{"secrets": quote(newSecret)}, false}
	hookHeader   = &change{"webhook", nil, values{"headers": "{ X-Site: one }", "timeout": `"5s"`}, false}
	hookTLS      = &change{"webhook", values{"url": `"http://<receiver>/"`}, values{
		"url": `"https://<secure receiver>/"`, "ca_file": `"<ca>"`, "cert_file": `"<cert>"`, "key_file": `"<key>"`,
	}, false}

	// The HTTP API has the limits, the TLS options and the users of the whole server.
	maxPayload = &change{"server", values{"max_payload": "256KB"}, values{"max_payload": "384KB"}, false}
	serverTLS  = &change{"server", nil, values{"tls": "{ <pair> }"}, true}
	password   = &change{"user", values{"password": oldPassword}, values{"password": newPassword}, false}
	// authority gives the servers, the clients and the receiver certificates of another authority, in other files.
	authority = &change{}
)

// changes are numbered for package histories. One that is listed twice is undone later, because the ledger cannot
// demand that messages arrive exactly once while it applies.
var changes = []*change{
	maxPayload,
	{"mqtt", nil, values{"ack_wait": `"4s"`}, false},
	{"mqtt", values{"max_ack_pending": "64"}, values{"max_ack_pending": "32"}, false},
	streamReplicas,
	{"mqtt", nil, values{"consumer_memory_storage": "true", "consumer_replicas": "1"}, false},
	{"mqtt", nil, values{"consumer_inactive_threshold": `"24h"`}, false},
	{"mqtt", nil, values{
		"js_api_timeout": `"8s"`, "connect_timeout": `"20s"`, "strict_client_id": "true",
		"authorization": "{ timeout: 10 }", // a user or token in this block excludes the users of accounts
	}, true},
	{"mqtt", nil, values{"share_level4": "false", "suback_generic_failure": "true"}, true},
	sessionExpiry,
	{"mqtt", nil, values{"max_keep_alive": `"18h"`, "receive_maximum": "500", "topic_alias_maximum": "4"}, true},
	{"mqtt", nil, values{"server_topic_alias_maximum": "4", "response_bridge": "false", "response_timeout": "5"}, true},
	mqttDomain, mqttAddress, mqttTLS, mqttAnonymous, rejectQoS2, rejectQoS2, downgradeQoS2, downgradeQoS2,
	{"httpapi", nil, values{"max_logins": "10"}, false},
	{"httpapi", nil, values{"pass_headers": `"X-Trace"`, "idempotency_header": `"X-Delivery"`}, false},
	httpAddress, httpCookies,
	{"webhook", values{"name": "first"}, values{"name": "second", "allow_plaintext": "true"}, false},
	{"webhook", nil, values{"concurrency": "1"}, false},
	{"webhook", nil, values{"retry": `"2s"`}, false},
	hookConsumer, hookSecret, hookHeader, hookTLS,
	serverTLS, password, authority,
}

// unchanged has the reason for each option that no history changes.
var unchanged = map[string]string{
	"webhook account": "the ledger follows one stream; another account replaces the endpoint, as another consumer does",
	"webhook stream":  "the ledger follows one stream; another stream replaces the endpoint, as another consumer does",
}

func TestEachOptionOfTheModulesChanges(t *testing.T) {
	t.Parallel()
	hooks := webhooks.Module().Options
	if len(hooks.Options()) != 1 {
		t.Error("the module webhooks has options besides endpoints, and no change can name them")
	}
	for block, table := range map[string]*option.Table{
		"mqtt":    config.Table().Lookup("mqtt").Table,
		"httpapi": httpapi.Module().Options,
		"webhook": hooks.Lookup("endpoints").Table,
	} {
		if len(table.Options()) == 0 {
			t.Errorf("%s has no options", block)
		}
		for _, o := range table.Options() {
			isChanged := slices.ContainsFunc(changes, func(c *change) bool {
				return c.block == block && c.before[o.Name] != c.after[o.Name]
			})
			if hasReason := unchanged[block+" "+o.Name] != ""; isChanged == hasReason {
				t.Errorf("the option %s of %s needs either an entry in changes or one in unchanged", o.Name, block)
			}
		}
	}
}

func quote(text string) string { return fmt.Sprintf("%q", text) }

// setup is a configuration, apart from its addresses and files.
type setup struct {
	hasDomain bool
	changed   map[*change]bool
}

// with returns the setup with a change applied, or undone if it was applied.
func (u setup) with(c *change) setup {
	u.changed = maps.Clone(u.changed)
	u.changed[c] = !u.changed[c]
	return u
}

// choose returns one of two values, by whether a change applies.
func choose[T any](u setup, c *change, before, after T) T {
	if u.changed[c] {
		return after
	}
	return before
}

// block returns the current options of a block.
func (s *site) block(name string) string {
	all := make(values)
	for _, c := range changes {
		switch {
		case c.block != name:
		case c == streamReplicas && len(s.Servers) == 1:
		case c == mqttDomain && !s.hasDomain: // it names the server's own domain, since another has other sessions
		default:
			maps.Copy(all, choose(s.setup, c, c.before, c.after))
		}
	}
	if name == "jetstream" && s.hasDomain {
		all["domain"] = domain
	}
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, key+": "+all[key])
	}
	return strings.Join(lines, "\n")
}

func (s *site) config(server int) string {
	text := fmt.Sprintf(`
		%s
		jetstream { store_dir: "%s/%d"
			%s
		}
		max_pending: 4MB, write_deadline: "60s"
		accounts { APP { jetstream: enabled, users: [
			{ user: app, %s }
			{ user: sensor, password: pw, permissions: { publish: "raw.>" } }
		] } }
		transforms: [{ name: rename, driver: rule, on: publish, subjects: "raw.>", emit: "state.>"
			config: { rules: [{ when: "true", subject: '"state." + subject' }] } }]
		mqtt {
			%s
		}
		modules {
			httpapi {
				%s
			}
			webhooks { endpoints: [{ account: APP, stream: EVENTS
				%s
			}] }
		}`, s.block("server"), s.dir, server, s.block("jetstream"), s.block("user"), s.block("mqtt"),
		s.block("httpapi"), s.block("webhook"))
	at, trust := s.listeners[server], s.certificates(s.setup)
	host, port, err := net.SplitHostPort(at.secondMQTT)
	s.must(err)
	return strings.NewReplacer(
		"<mqtt>", at.mqtt, "<host>", host, "<port>", port, "<http>", at.http, "<second http>", at.secondHTTP,
		"<receiver>", s.receiver.addr, "<secure receiver>", s.receiver.secureAddr,
		"<pair>", trust.pair.Fields(), "<ca>", trust.File, "<cert>", trust.pair.CertFile, "<key>", trust.pair.KeyFile,
	).Replace(text)
}
