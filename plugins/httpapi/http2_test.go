package httpapi_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// startHTTP2 starts a server with TLS, and gives the site a client that prefers HTTP/2.
func startHTTP2(t *testing.T, config string) *site { return startSecure(t, config, "") }

func startSecure(t *testing.T, config, tlsOptions string) *site {
	t.Helper()
	authority := certstest.NewAuthority(t, "Root")
	pair := authority.Issue(t, certstest.Localhost())
	s := start(t, "allow_non_tls: true\ntls { "+pair.Fields()+", timeout: 30\n"+tlsOptions+" }\n"+config)
	s.scheme = "https"
	s.http.Transport = &http.Transport{TLSClientConfig: authority.Client(nil), ForceAttemptHTTP2: true}
	return s
}

func TestQuietEventStreamOutlastsTheWriteDeadlineOverHTTP2(t *testing.T) {
	t.Parallel()
	const deadline = 3 * time.Second
	s := startHTTP2(t, `write_deadline: "`+deadline.String()+`"`+"\n"+app(""))
	quiet := s.events("app", "/v1/subscribe/a")
	s.do("app", "POST /v1/request/a?timeout="+(2*deadline).String(), "first").expect(504, "")
	quiet.expect("", "first")
	large := strings.Repeat("x", 900<<10)
	if r := s.do("app", publishLine, large).expect(202, ""); r.ProtoMajor != 2 {
		t.Errorf("the protocol is %s", r.Proto)
	}
	quiet.expect("", large)
	s.Stop()
	quiet.expectEnd(0)
}

func TestReaderThatStopsIsDisconnectedOverHTTP2(t *testing.T) {
	t.Parallel()
	s := startHTTP2(t, `write_deadline: "2s"`+"\n"+app(""))
	s.http.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	s.events("app", "/v1/subscribe/a")
	nc := s.nats("app")
	s.check(nc.PublishMsg(&nats.Msg{Subject: "a", Data: []byte(strings.Repeat("x", 500<<10))}))
	natsgo.Flush(t, nc)
	s.awaitConnections(0)
}

func TestHTTP2IsNotOfferedWithCipherSuitesThatItForbids(t *testing.T) {
	t.Parallel()
	s := startSecure(t, "",
		"cipher_suites: [TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA]")
	s.http.Transport.(*http.Transport).TLSClientConfig.MaxVersion = tls.VersionTLS12
	if r := s.do("", publishLine, "").expect(202, ""); r.ProtoMajor != 1 {
		t.Errorf("the protocol is %s", r.Proto)
	}
}
