package config

import (
	"errors"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
)

// Overrides are the flags that were given, to be applied on top of a file: at the
// start and again at every reload. The zero Overrides change nothing.
type Overrides struct{ settings []setting }

// The mistakes that flags can make together, or together with a file, in the words
// of nats-server.
var (
	ErrUserAndToken  = errors.New("Cannot have a user/pass and a token")
	ErrNoCertificate = errors.New("TLS Server certificate must be present and valid")
	ErrNoKey         = errors.New("TLS Server private key must be present and valid")
	ErrNoClusterPass = errors.New("expected cluster password to be set")
	ErrRoutesAlone   = errors.New("solicited routes require cluster capabilities, e.g. --cluster")
)

// Apply overrides options with the flags that were given. The options of a file
// are changed in place; after an error they must not be used.
func (v *Overrides) Apply(o *Options) error {
	for _, s := range v.settings {
		if s.flag.apply == nil {
			continue
		}
		if err := s.flag.apply(o, s.value); err != nil {
			return trimmed(err)
		}
	}
	for _, step := range []func(*Options) error{
		v.applyCredentials, v.applyStreamingCredentials, v.applyTLS, v.checkRoutes,
	} {
		if err := step(o); err != nil {
			return err
		}
	}
	v.checkEmptyFlags(o)
	return nil
}

// checkEmptyFlags notes the protecting flags that a shell has filled from an empty variable.
func (v *Overrides) checkEmptyFlags(o *Options) {
	for _, s := range v.settings {
		if s.text != "" {
			continue
		}
		var gaps *option.Report
		switch {
		case s.name == "tlscacert" && o.Client.TLS != nil && o.Client.TLS.CAFile == "": // any public authority would do
			gaps = &o.gaps.always
		case s.flag.Group != groupAuthorization:
			continue
		case s.name == "pass" && o.Authorization != nil && o.Authorization.User != "" && o.Authorization.Password == "":
			gaps = &o.gaps.always
		default:
			gaps = &o.gaps.ifOpen
		}
		gaps.Errorf(option.Position{},
			"the flag --%s is empty, so it protects nothing: give it a value, or leave it out", s.name)
	}
}

// Given reports whether the flag of that name, or one of its aliases, was given.
func (v *Overrides) Given(name string) bool { return v.last(name) != nil }

// last returns the value of a flag as given last, or nil.
func (v *Overrides) last(name string) *option.Value {
	f := lookupFlag(Flags(), name)
	for _, v0 := range slices.Backward(v.settings) {
		if v0.flag == f {
			return v0.value
		}
	}
	return nil
}

func (v *Overrides) text(name string) string {
	if value := v.last(name); value != nil {
		return value.Text
	}
	return ""
}

// trimmed removes the line end of a report that is about a single flag.
func trimmed(err error) error {
	if _, ok := errors.AsType[*option.InvalidError](err); ok {
		return errors.New(strings.TrimSpace(err.Error()))
	}
	return err
}

// applyCredentials lets a credential from the command line replace that of the
// file, whichever kind it is.
func (v *Overrides) applyCredentials(o *Options) error {
	user := v.text("user") != "" || v.text("pass") != ""
	token := v.text("auth") != ""
	switch {
	case !user && !token:
		return nil
	case user && token:
		return ErrUserAndToken
	case user:
		o.Authorization.Token = ""
	case token:
		o.Authorization.User, o.Authorization.Password = "", ""
	}
	report := new(option.Report)
	checkSingle(o.Authorization, option.NewNode("authorization", option.Position{}, nil, report))
	checkSingleWithAccounts(o, report)
	if err := report.Err(); err != nil {
		return trimmed(err)
	}
	return nil
}

// applyTLS replaces the certificates of a tls block, and the other options for which there are flags on the command
// line. What else the block says stays, since each option that is dropped could admit more clients.
func (v *Overrides) applyTLS(o *Options) error {
	on := v.last("tls")
	verify := verifyModeOf(v.last("tlsverify"))
	switch {
	case on != nil && !on.Bool:
		o.Client.TLS = nil
		return nil
	case on == nil && verify == verifyOff && !v.Given("tlscert") && !v.Given("tlskey") && !v.Given("tlscacert"):
		return nil
	}
	t := serverTLS.New()
	if file := o.Client.TLS; file != nil {
		*t = *file
	}
	replacesCAs := v.text("tlscacert") != "" // an empty variable must not switch to the system's authorities
	if len(t.Store.CAs) > 0 && !replacesCAs {
		return errors.New("--tlscert replaces cert_store, so ca_certs_match must be replaced by --tlscacert")
	}
	t.CertFile, t.KeyFile = v.text("tlscert"), v.text("tlskey")
	t.Pairs = nil
	t.Store = CertStore{}
	if replacesCAs {
		t.CAFile = v.text("tlscacert")
		t.CAs = nil
	}
	t.DamagedFiles = slices.DeleteFunc(t.DamagedFiles, func(path string) bool { return path != t.CAFile })
	if v.Given("tlsverify") {
		t.verify = verify
	}
	if err := t.resolveVerify(); err != nil {
		return err
	}
	switch {
	case t.CertFile == "":
		return ErrNoCertificate
	case t.KeyFile == "":
		return ErrNoKey
	}
	if err := t.LoadPair(); err != nil {
		return err
	}
	if replacesCAs { // the file's ca_file is loaded already
		if err := t.LoadCAs(); err != nil {
			return err
		}
	}
	o.Client.TLS = t
	return nil
}

func (v *Overrides) checkRoutes(o *Options) error {
	if v.text("routes") != "" && (o.Cluster == nil || o.Cluster.Port == 0) {
		return ErrRoutesAlone
	}
	return nil
}

// applyClusterURL replaces where the cluster is listened for, and with which
// credentials.
func applyClusterURL(o *Options, v *option.Value) error {
	if v.Text == "" {
		o.Cluster = nil
		return nil
	}
	u, err := parseListenURL(v.Text)
	if err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(u.Host)
	if err != nil {
		return err
	}
	number, err := strconv.ParseInt(port, 10, 32)
	if err != nil {
		return err
	}
	c := o.cluster()
	c.Host, c.Port = host, number
	if c.Authorization != nil {
		c.Authorization.User, c.Authorization.Password = "", ""
	}
	if u.User == nil {
		return nil
	}
	password, ok := u.User.Password()
	if !ok {
		return ErrNoClusterPass
	}
	if c.Authorization == nil {
		c.Authorization = new(PeerAuthorization)
	}
	c.Authorization.User, c.Authorization.Password = u.User.Username(), password
	return nil
}

// parseListenURL accepts the port -1, which url.Parse does not.
func parseListenURL(text string) (*url.URL, error) {
	random := strings.HasSuffix(text, ":-1")
	u, err := redact.ParseURL(strings.TrimSuffix(text, ":-1"))
	if err != nil {
		return nil, err
	}
	if random {
		u.Host += ":-1"
	}
	return u, nil
}

func applyRoutes(o *Options, v *option.Value) error {
	if o.Cluster == nil && v.Text == "" {
		return nil
	}
	var routes []*url.URL
	for text := range strings.SplitSeq(v.Text, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		u, err := redact.ParseURL(text)
		if err != nil {
			return err
		}
		routes = append(routes, u)
	}
	o.cluster().Routes = routes
	return nil
}
