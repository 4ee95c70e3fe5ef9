package sessions

import (
	"fmt"
	"strings"
)

// option is a line of a block that a history adds or replaces.
type option struct {
	block, before, after string
	needsRestart         bool
}

// options lacks those of listeners, TLS, logins and domains, with which the clients would have to change too.
var options = []option{
	{"mqtt", "", `ack_wait: "4s"`, false},
	{"mqtt", "max_ack_pending: 64", "max_ack_pending: 32", false},
	{"mqtt", "", "stream_replicas: 3", false},
	{"mqtt", "", "consumer_memory_storage: true", false},
	{"mqtt", "", `consumer_inactive_threshold: "24h"`, false},
	{"mqtt", "", `js_api_timeout: "8s", connect_timeout: "20s", strict_client_id: true`, true},
	{"mqtt", "", `share_level4: false, suback_generic_failure: true, max_session_expiry: "48h"`, true},
	{"mqtt", "", `max_keep_alive: "18h", receive_maximum: 500, topic_alias_maximum: 4`, true},
	{"mqtt", "", `server_topic_alias_maximum: 4, response_bridge: false, response_timeout: "5s"`, true},
	{"httpapi", "", `allowed_origins: "https://app.example"`, false},
	{"httpapi", "", "max_logins: 10", false},
	{"httpapi", "", "user_cookie: u, pass_cookie: p, token_cookie: t, jwt_cookie: j", false},
	{"httpapi", "", `pass_headers: "X-Trace", idempotency_header: "X-Delivery"`, false},
	{"webhook", `secrets: "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="`,
		`secrets: "whsec_YWJjZGVmZ2hpamtsbW5vcHFyc3R1dnd4eXphYmNkZWY="`, false},
	{"webhook", "", `headers: { X-Site: one }, timeout: "5s"`, false},
	{"webhook", "", "concurrency: 1", false},
	{"webhook", "", `retry: "2s"`, false},
}

// block returns the current options of a block.
func (s *site) block(name string) string {
	var lines []string
	for i, o := range options {
		isForCluster := strings.HasPrefix(o.after, "stream_replicas")
		switch {
		case o.block != name, isForCluster && len(s.Servers) == 1:
		case s.changed[i]:
			lines = append(lines, o.after)
		default:
			lines = append(lines, o.before)
		}
	}
	return strings.Join(lines, "\n")
}

func (s *site) config(server int) string {
	return fmt.Sprintf(`
		jetstream { store_dir: "%s/%d" }
		max_payload: 256KB, max_pending: 4MB, write_deadline: "60s"
		accounts { APP { jetstream: enabled, users: [
			{ user: app, password: pw }
			{ user: sensor, password: pw, permissions: { publish: "raw.>" } }
		] } }
		transforms: [{ name: rename, driver: rule, on: publish, subjects: "raw.>", emit: "state.>"
			config: { rules: [{ when: "true", subject: '"state." + subject' }] } }]
		mqtt { listen: %q
			%s
		}
		modules {
			httpapi { listen: %q
				%s
			}
			webhooks { endpoints: [{ name: hook, account: APP, stream: EVENTS, consumer: hook, url: "http://%s/"
				%s
			}] }
		}`, s.dir, server, s.mqttAddrs[server], s.block("mqtt"), s.httpAddrs[server], s.block("httpapi"),
		s.receiver.addr, s.block("webhook"))
}
