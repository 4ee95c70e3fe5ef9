package webhooks_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/webhooks"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/sso"
)

func writeConfig(t *testing.T, entries ...string) string {
	file := filepath.Join(t.TempDir(), "server.conf")
	check(t, os.WriteFile(file, []byte(endpoints(entries...)), 0o600))
	return file
}

func TestWrongSettingsAreRefusedWithoutQuotingSecrets(t *testing.T) {
	t.Parallel()
	r := &receiver{address: "127.0.0.1:1"}
	for options, want := range map[string]string{
		`url: "hooks.example.com/hidden"`:                       "url: expected https://",
		`url: "http://hooks.example.com/hidden"`:                "messages would reach hooks.example.com unencrypted",
		`url: "https://a:99999/hidden"`:                         "the port must be",
		`url: "https://a/?key=a hidden"`:                        "a space as %20",
		`url: "https://u:hidden@a", headers {Authorization: x}`: "set either the header",
		`url: "https://a", ca_file: absent.pem`:                 "ca_file: open absent.pem",
		`url: "https://a", cert_file: a.pem`:                    "must be set together",
		`secrets: []`:                                           "secrets must not be empty",
		`secrets: ["whsec_hidden!"]`:                            "secrets: entry 1 is not",
		`secrets: ["` + secret + `", "whsec_hiddenAA"]`:         "secrets: entry 2 is not",
		`headers { webhook-id: hidden }`:                        "Webhook-Id is set by the server",
		`headers { "A B": hidden }`:                             "no header name",
		`headers { A: "hidden\nB: c" }`:                         "one line of text",
		`headers { A: hidden, a: hidden }`:                      "given twice",
		`timeout: "0s"`:                                         "timeout must be at least",
		`concurrency: 0`:                                        "concurrency must be from 1",
		`retry: []`:                                             "retry must not be empty",
		`retry: ["5s", "soon"]`:                                 `got "soon"`,
		`stream: "ORDERS.>"`:                                    "stream: expected a name",
		`name: first, consumer: other`:                          `two webhook endpoints have the name "first"`,
		`consumer: first`:                                       "give each its own consumer",
		`retries: 3`:                                            "retries",
	} {
		_, _, err := webhooks.Module().Load(writeConfig(t, r.endpoint("first", ""), r.endpoint("second", options)))
		if text := fmt.Sprint(err); err == nil || !strings.Contains(text, want) || strings.Contains(text, "hidden") {
			t.Errorf("%s: got %v, want %q", options, err, want)
		}
	}
}

func TestSecretCanComeFromTheEnvironment(t *testing.T) {
	const awkward = "whsec_//++MzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
	t.Setenv("SECRET", awkward)
	r := &receiver{address: "127.0.0.1:1"}
	_, settings, err := webhooks.Module().Load(writeConfig(t, r.endpoint("billing", "secrets: [$SECRET]")))
	check(t, err)
	if got := settings.Blocks("endpoints")[0].Strings("secrets"); len(got) != 1 || got[0] != awkward {
		t.Errorf("got %q", got)
	}
}

func TestCommandSendsASignedSampleOverTLS(t *testing.T) {
	t.Parallel()
	certFile, keyFile := sso.Certificate(t)
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	check(t, err)
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, password, _ := r.BasicAuth()
		isSigned := request{Request: r, body: string(body)}.verify(secret) == nil
		if !isSigned || password != "hidden" || len(r.TLS.PeerCertificates) == 0 {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	web.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert}
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.StartTLS()
	defer web.Close()
	r := &receiver{}
	url := fmt.Sprintf("url: \"https://user:hidden@%s\", timeout: \"1m\"\n", web.Listener.Addr())
	files := url + fmt.Sprintf("ca_file: %q, cert_file: %[1]q, key_file: %q\n", certFile, keyFile)
	file := writeConfig(t, r.endpoint("good", files), r.endpoint("untrusted", url),
		r.endpoint("unsigned", files+`secrets: "`+otherSecret+`"`))
	for args, want := range map[string]string{
		"test -c FILE good":       "<nil>",
		"test good --config FILE": "<nil>",
		"test -c FILE unsigned":   "unsigned: HTTP 401 Unauthorized",
		"test -c FILE untrusted":  "untrusted: no connection: tls: failed to verify certificate",
		"test -c FILE absent":     `has no webhook endpoint "absent"`,
		"test -c FILE good more":  "usage:",
		"test good":               "usage:",
		"secret more":             "usage:",
	} {
		list := strings.Fields(args)
		for i := range list {
			list[i] = strings.Replace(list[i], "FILE", file, 1)
		}
		if err := webhooks.Module().Commands[0].Run(t.Context(), list); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestUnsuitableDeclaredConsumerIsReportedWithTheFile(t *testing.T) {
	t.Parallel()
	r := &receiver{address: "127.0.0.1:1"}
	for fields, want := range map[string]string{
		``:                      "",
		`ack_wait: "1s"`:        "",
		`ack_wait: "500ms"`:     "its ack_wait of 500ms",
		`ack_policy: all`:       "must be explicit",
		`backoff: ["1m"]`:       "it has a backoff",
		`deliver_subject: push`: "push consumer",
		`priority_groups: a`:    "priority groups",

		`metadata { "trellis.forward": "up" }`: "forwards its messages",

		`"ack_wait": 60000000000, "deliver_subject": null, "priority_groups": null`: "",
		`"ack_wait": 500000000`: "its ack_wait of 500ms",
		`ack_wait: "1d"`:        "",
	} {
		file := filepath.Join(t.TempDir(), "server.conf")
		check(t, os.WriteFile(file, fmt.Appendf(nil, `modules {
			declare { streams: [
				{ name: ORDERS, consumers: [{ name: billing, ack_policy: none }] }
				{ name: ORDERS, account: APP, consumers: [{ name: billing, %s }] }
			] }
			webhooks { endpoints: [%s] }
		}`, fields, r.endpoint("billing", `timeout: "30s"`)), 0o600))
		options, settings, err := webhooks.Module().Load(file)
		check(t, err)
		var report option.Report
		webhooks.Module().Check(options, settings, &report)
		if got := report.String(); !strings.Contains(got, want) || report.Clean() != (want == "") {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}
