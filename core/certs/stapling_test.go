package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/clock/clocktest"
)

// stapled is an authority with a responder, and a certificate of it.
type stapled struct {
	ca        *certstest.Authority
	responder *certstest.Responder
	pair      *certstest.Pair
}

func newStapled(t *testing.T, must bool) *stapled {
	t.Helper()
	s := &stapled{ca: certstest.NewAuthority(t, "root")}
	s.responder = certstest.NewResponder(t, s.ca)
	leaf := certstest.Localhost()
	leaf.Responder, leaf.MustStaple = s.responder.URL, must
	s.pair = s.ca.Issue(t, leaf)
	return s
}

// shown is the status that clients are shown with the certificate: "" for none.
func (s *stapled) shown(t *testing.T, c *tls.Config) string {
	t.Helper()
	m := meet(t, c, s.ca.Client(nil))
	m.want(t, "handshake", "")
	if len(m.clientState.OCSPResponse) == 0 {
		return ""
	}
	a, err := ocsp.ParseResponseForCert(m.clientState.OCSPResponse, m.clientState.PeerCertificates[0], s.ca.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	return statusText(a.Status)
}

func (s *stapled) text(options string) string {
	return options + "\n" + block(s.pair, authorities(s.ca))
}

func TestStaplingModes(t *testing.T) {
	for _, test := range []struct {
		mode   string
		must   bool
		status int
		shown  string
		fault  string
	}{
		{"", true, ocsp.Good, "good", ""},
		{"", false, ocsp.Good, "", ""},
		{"ocsp: true", true, ocsp.Good, "good", ""},
		{"ocsp: true", false, ocsp.Good, "", ""},
		{"ocsp: { mode: auto }", true, ocsp.Revoked, "revoked", ""},
		{"ocsp: { mode: auto }", true, ocsp.Unknown, "unknown", ""},
		{"ocsp: { mode: always }", false, ocsp.Good, "good", ""},
		{"ocsp: { mode: always }", false, ocsp.Revoked, "", "found existing OCSP status for certificate at '%s': revoked"},
		{"ocsp: { mode: always }", false, ocsp.Unknown, "", "found existing OCSP status for certificate at '%s': unknown"},
		{"ocsp: { mode: must }", true, ocsp.Good, "good", ""},
		{"ocsp: { mode: must }", false, ocsp.Revoked, "", ""},
		{"ocsp: { mode: must }", true, ocsp.Revoked, "", "found existing OCSP status for certificate at '%s': revoked"},
		{"ocsp: false", true, ocsp.Revoked, "", ""},
	} {
		name := fmt.Sprintf("%q must staple %v, %s", test.mode, test.must, statusText(test.status))
		s := newStapled(t, test.must)
		s.responder.Set(s.pair, test.status)
		k := newKeeper(t, Environment{})
		if test.fault != "" {
			if got, want := k.refusal(t, s.text(test.mode)), fmt.Sprintf(test.fault, s.pair.CertFile); got != want {
				t.Errorf("%s: refused with %s", name, got)
			}
			continue
		}
		c := k.apply(t, s.text(test.mode))
		if got := s.shown(t, c); got != test.shown {
			t.Errorf("%s: shows %q", name, got)
		}
		if got := s.shown(t, k.Monitoring()); got != test.shown {
			t.Errorf("%s: monitoring shows %q", name, got)
		}
		warned := strings.Contains(k.log.text(), "has MustStaple but OCSP is disabled")
		if warned != (test.mode == "ocsp: false") {
			t.Errorf("%s: logged\n%s", name, k.log.text())
		}
	}
}

func TestStapleSources(t *testing.T) {
	s := newStapled(t, false)
	silent := s.ca.Issue(t, certstest.Localhost())
	between := s.ca.Below(t, "between", "")
	linked := between.Issue(t, certstest.Localhost())
	linkedResponder := certstest.NewResponder(t, between)
	always := func(url string) string { return fmt.Sprintf("ocsp: { mode: always, url: %q }\n", url) }

	// The URL of the configuration takes the place of that in the certificate.
	if got := s.shown(t, listen(t, always(s.responder.URL)+block(silent, authorities(s.ca)))); got != "good" {
		t.Errorf("with a URL of the configuration: %q", got)
	}
	// The issuer comes with the certificate.
	m := meet(t, listen(t, always(linkedResponder.URL)+block(linked)), s.ca.Client(nil))
	if m.want(t, "with an intermediate authority", ""); len(m.clientState.OCSPResponse) == 0 {
		t.Error("no staple with an intermediate authority")
	}
	// An expired certificate can be stapled all the same.
	listen(t, always(s.responder.URL)+block(s.ca.Issue(t, certstest.Expired()), authorities(s.ca)))
	k := newKeeper(t, Environment{})
	for text, want := range map[string]string{
		always(s.responder.URL) + block(s.pair):                       "no issuers found",
		"ocsp: { mode: always }\n" + block(silent, authorities(s.ca)): "no available OCSP responders",
		always("http://127.0.0.1:1") + s.text(""):                     "connection refused",
		always(certstest.NewResponder(t, between).URL) + s.text(""):   "bad OCSP status update for certificate",
		always("://") + s.text(""):                                    "missing protocol scheme",
	} {
		if got := k.refusal(t, text); !strings.Contains(got, want) {
			t.Errorf("%s\nis refused with %s", text, got)
		}
	}
	s.responder.Fail(http.StatusServiceUnavailable)
	if got := k.refusal(t, "ocsp: { mode: always }\n"+s.text("")); !strings.Contains(got, "answers 503") {
		t.Errorf("a failing responder: %s", got)
	}
}

// The answer is renewed at half of its time, more and more seldom while that
// fails, and an answer that no longer holds is not shown.
func TestStapleRenewal(t *testing.T) {
	s := newStapled(t, true)
	manual := clocktest.New()
	s.responder.Clock(manual.Now)
	k := newKeeper(t, Environment{Clock: manual})
	c := k.apply(t, s.text(""))
	began := manual.Now()
	k.log.await(t, "checking again in 30m0s", 1)
	manual.Step()
	k.log.await(t, "checking again in 30m0s", 2)
	if got := manual.Now().Sub(began); got != 30*time.Minute {
		t.Errorf("renewed after %s", got)
	}
	s.responder.Fail(http.StatusInternalServerError)
	failures := 0
	for manual.Now().Sub(began) < 91*time.Minute {
		manual.Step()
		failures++
		k.log.await(t, "No new OCSP status", failures)
	}
	for _, delay := range []string{"in 5s:", "in 10s:", "in 20s:", "in 5m20s:", "in 10m0s:"} {
		if !strings.Contains(k.log.text(), "retrying "+delay) {
			t.Errorf("no retry %s\n%s", delay, k.log.text())
		}
	}
	if got := s.shown(t, c); got != "" {
		t.Errorf("shows %q from an answer that no longer holds", got)
	}
	s.responder.Fail(0)
	manual.Step()
	k.log.await(t, "is good", 3)
	if got := s.shown(t, c); got != "good" {
		t.Errorf("after the responder came back: %q", got)
	}
}

func TestStapleRevokedLater(t *testing.T) {
	for _, test := range []struct {
		mode  string
		shown string
		ends  bool
	}{{"ocsp: { mode: always }", "revoked", true}, {"ocsp: { mode: must }", "revoked", true}, {"ocsp: { mode: auto }", "revoked", false}} {
		s := newStapled(t, true)
		manual := clocktest.New()
		s.responder.Clock(manual.Now)
		k := newKeeper(t, Environment{Clock: manual})
		c := k.apply(t, s.text(test.mode))
		// That the authority does not know it is no reason to end.
		s.responder.Set(s.pair, ocsp.Unknown)
		manual.Step()
		k.log.await(t, "is unknown", 1)
		s.responder.Set(s.pair, ocsp.Revoked)
		manual.Step()
		k.log.await(t, "is revoked", 1)
		if test.ends {
			if err := <-k.revoked; !strings.Contains(err.Error(), "revoked") {
				t.Errorf("%s: ends with %v", test.mode, err)
			}
		}
		if got := s.shown(t, c); got != test.shown {
			t.Errorf("%s: shows %q", test.mode, got)
		}
		k.Close()
		select {
		case err := <-k.revoked:
			t.Errorf("%s: ends with %v", test.mode, err)
		default:
		}
	}
}

// An answer survives a restart, and a file with nonsense does no harm.
func TestStapleKept(t *testing.T) {
	s := newStapled(t, true)
	text := s.text(fmt.Sprintf("store_dir: %q", t.TempDir()))
	first := newKeeper(t, Environment{})
	first.apply(t, text)
	first.Close()
	s.responder.Fail(http.StatusInternalServerError)
	second := newKeeper(t, Environment{})
	if got := s.shown(t, second.apply(t, text)); got != "good" {
		t.Errorf("from the file: %q", got)
	}
	second.Close() // it saves the answer again in the background
	file := stapleFile(options(t, text).StoreDir, s.pair.Certificate.Leaf)
	if err := os.WriteFile(file, []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	k := newKeeper(t, Environment{})
	if got := k.refusal(t, text); !strings.Contains(got, "answers 500") {
		t.Errorf("refused with %s", got)
	}
	s.responder.Fail(0)
	if got := s.shown(t, k.apply(t, text)); got != "good" {
		t.Errorf("shows %q", got)
	}
	k.Close() // and so nobody is writing
	left, err := os.ReadDir(filepath.Dir(file))
	if err != nil || len(left) != 1 {
		t.Errorf("the directory holds %v %v", left, err)
	}
}

func TestStapleNotKept(t *testing.T) {
	s := newStapled(t, true)
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	k := newKeeper(t, Environment{})
	c := k.apply(t, s.text(fmt.Sprintf("store_dir: %q", file)))
	k.log.await(t, "could not be saved", 1)
	if got := s.shown(t, c); got != "good" {
		t.Errorf("shows %q", got)
	}
}

// What a reload does not change goes on, and nothing else.
func TestStaplesOverReload(t *testing.T) {
	s := newStapled(t, true)
	k := newKeeper(t, Environment{})
	k.apply(t, s.text(""))
	kept := k.current.Load().all()[clientBlock].staples[0]
	k.apply(t, s.text("")+"port: 4333\n")
	k.apply(t, block(s.pair, authorities(s.ca), "timeout: 3"))
	if got := k.current.Load().all()[clientBlock].staples[0]; got != kept {
		t.Error("a certificate that stays got another staple")
	}
	asked, _ := s.responder.Asked()
	if asked != 1 {
		t.Errorf("asked %d times", asked)
	}
	leaf := certstest.Localhost()
	leaf.Responder, leaf.MustStaple = s.responder.URL, true
	s.pair.Renew(t, s.ca.Issue(t, leaf))
	c := k.apply(t, s.text(""))
	<-kept.watched
	if got := s.shown(t, c); got != "good" {
		t.Errorf("the new certificate shows %q", got)
	}
}

// Answers by somebody whom the authority has signed for something else count for
// nothing.
func TestAnswerNeedsAuthority(t *testing.T) {
	s := newStapled(t, true)
	other := s.ca.Issue(t, certstest.Named("CN=not a responder"))
	now := time.Now()
	raw, err := ocsp.CreateResponse(s.ca.Certificate, other.Certificate.Leaf, ocsp.Response{
		Status: ocsp.Good, SerialNumber: s.pair.Certificate.Leaf.SerialNumber, ThisUpdate: now, NextUpdate: now.Add(time.Hour),
		Certificate: other.Certificate.Leaf,
	}, signer(t, other))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parseResponse(raw, s.pair.Certificate.Leaf, s.ca.Certificate); !errors.Is(err, errNotAuthorised) {
		t.Errorf("got %v", err)
	}
}

func TestResponderMayBeAheadByTheAllowedSkew(t *testing.T) {
	t.Parallel()
	s := newStapled(t, true)
	s.responder.Set(s.pair, ocsp.Good)
	s.responder.Clock(func() time.Time { return time.Now().Add(3 * time.Minute) })
	k := newKeeper(t, Environment{})
	if got := k.refusal(t, s.text("ocsp { mode: always }")); !strings.Contains(got, "not valid before") {
		t.Errorf("with the default: %s", got)
	}
	for _, skew := range []string{`"4m"`, "300"} {
		if got := s.shown(t, k.apply(t, s.text("ocsp { allowed_clockskew: "+skew+" }"))); got != "good" {
			t.Errorf("with %s: %q", skew, got)
		}
	}
}
