package accountserver

import (
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/emptyvalue"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
)

// Options configure an account server. Load and Default set every block.
type Options struct {
	HTTP    *HTTP
	NATS    *NATS
	Store   *Store
	Logging *Logging
	// OperatorFile and SystemAccountFile are the paths of JWTs. Both are optional.
	OperatorFile      string
	SystemAccountFile string
	Replication       Replication
	Signing           Signing
}

// HTTP configures the listener.
type HTTP struct {
	Host string
	// Port is 0 or -1 for any free port.
	Port                      int64
	ReadTimeout, WriteTimeout time.Duration
	TLS                       *TLS // nil: plain HTTP
}

// TLS names PEM files.
type TLS struct{ Cert, Key, Root string }

// NATS lists the brokers to notify of changes. Servers may be empty.
type NATS struct {
	Servers                       []string
	ConnectTimeout, ReconnectWait time.Duration
	// MaxReconnects limits consecutive attempts; a negative value means no limit.
	MaxReconnects   int64
	UserCredentials string // file
	TLS             *TLS   // nil: use TLS if the servers require it
}

// Store configures where account JWTs are stored.
type Store struct {
	// NSC is an nsc operator folder, which is read-only. Dir is used if NSC is empty.
	NSC, Dir string
	// Shard keeps files in sub-directories named after the last two characters.
	Shard    bool
	ReadOnly bool
	// CleanupInterval is the time between removals of expired JWTs; 0 disables them.
	CleanupInterval time.Duration
}

// Logging configures the log on standard error.
type Logging struct{ Time, Debug, Trace, Colors, PID bool }

// Replication names the account server to copy JWTs from at startup.
type Replication struct {
	Primary string // its URL; empty: none
	Timeout time.Duration
	// MaxPack is the maximum number of JWTs in a pack.
	MaxPack int64
}

// Signing configures the service that re-signs self-signed account JWTs.
type Signing struct {
	Subject string // of requests; empty: there is no service
	Timeout time.Duration
}

var tlsSchema = option.NewSchema([]option.Binding[*TLS]{
	option.Into(option.Text("cert").Alias("cert_file").Doc("PEM file of the certificate."),
		func(t *TLS) *string { return &t.Cert }),
	option.Into(option.Text("key").Alias("key_file").Doc("PEM file of its private key."),
		func(t *TLS) *string { return &t.Key }),
	option.Into(option.Text("root").Alias("ca_file").Doc("PEM file of the CAs for the peer's certificate."),
		func(t *TLS) *string { return &t.Root }),
}).Check(func(t *TLS, n *option.Node) {
	if (t.Cert == "") != (t.Key == "") {
		n.Errorf("cert and key must be set together")
	}
})

var httpSchema = option.NewSchema([]option.Binding[*HTTP]{
	option.Into(option.Text("host").Default("localhost").Doc("Host to listen on."),
		func(h *HTTP) *string { return &h.Host }),
	option.Into(option.Number("port").Default(9090).Check(checkPort).Doc("Port to listen on; -1 picks a free one."),
		func(h *HTTP) *int64 { return &h.Port }),
	option.Into(milliseconds("readtimeout").Default(5*time.Second).Doc("Timeout for reading a request."),
		func(h *HTTP) *time.Duration { return &h.ReadTimeout }),
	option.Into(milliseconds("writetimeout").Default(5*time.Second).Doc("Timeout for writing a response."),
		func(h *HTTP) *time.Duration { return &h.WriteTimeout }),
	option.Into(option.Struct("tls", tlsSchema).Doc("Serve HTTPS."), func(h *HTTP) **TLS { return &h.TLS }),
}).Check(func(h *HTTP, n *option.Node) {
	if h.TLS != nil && h.TLS.Cert == "" {
		n.Errorf("http.tls needs cert and key")
	}
})

var natsSchema = option.NewSchema([]option.Binding[*NATS]{
	option.Into(option.TextOrList("servers").Doc("URLs of brokers."), func(c *NATS) *[]string { return &c.Servers }),
	option.Into(milliseconds("connecttimeout").Default(5*time.Second).Doc("Connection timeout."),
		func(c *NATS) *time.Duration { return &c.ConnectTimeout }),
	option.Into(milliseconds("reconnectwait").Fallback(time.Second).
		Doc("Delay between connection attempts, and between syncs with resolvers."),
		func(c *NATS) *time.Duration { return &c.ReconnectWait }),
	option.Into(option.Number("maxreconnects").Default(-1).Doc("Maximum reconnect attempts; -1 is unlimited."),
		func(c *NATS) *int64 { return &c.MaxReconnects }),
	option.Into(option.Text("usercredentials").Doc("File with the credentials of a user of the system account."),
		func(c *NATS) *string { return &c.UserCredentials }),
	option.Into(option.Struct("tls", tlsSchema).Doc("Certificates for the connection to brokers."),
		func(c *NATS) **TLS { return &c.TLS }),
})

var storeSchema = option.NewSchema([]option.Binding[*Store]{
	option.Into(option.Text("nsc").Doc("Folder of an operator in the stores of nsc, which is only read."),
		func(s *Store) *string { return &s.NSC }),
	option.Into(option.Text("dir").Fallback(".").Doc("Directory of the JWTs."),
		func(s *Store) *string { return &s.Dir }),
	option.Into(option.Switch("readonly").Doc("Do not accept new JWTs."), func(s *Store) *bool { return &s.ReadOnly }),
	option.Into(option.Switch("shard").
		Doc("Keep files in sub-directories named after the last two characters of the key."),
		func(s *Store) *bool { return &s.Shard }),
	option.Into(milliseconds("cleanupinterval").Doc("Time between removals of expired JWTs; 0 is never."),
		func(s *Store) *time.Duration { return &s.CleanupInterval }),
})

var loggingSchema = option.NewSchema([]option.Binding[*Logging]{
	option.Into(option.Switch("time").Default(true).Doc("Put time stamps before log lines."),
		func(l *Logging) *bool { return &l.Time }),
	option.Into(option.Switch("debug").Doc("Log debugging lines."), func(l *Logging) *bool { return &l.Debug }),
	option.Into(option.Switch("trace").Doc("Log every request."), func(l *Logging) *bool { return &l.Trace }),
	option.Into(option.Switch("colors").Default(true).Deprecated("it has no effect: the log is coloured on a terminal").
		Doc("No effect."), func(l *Logging) *bool { return &l.Colors }),
	option.Into(option.Switch("pid").Default(true).Deprecated("it has no effect: log lines always have the process id").
		Doc("No effect."), func(l *Logging) *bool { return &l.PID }),
})

const defaultMaxPack = 10000

var schema = option.NewSchema([]option.Binding[*Options]{
	option.Into(option.Struct("http", httpSchema).Doc("HTTP listener."), func(o *Options) **HTTP { return &o.HTTP }),
	option.Into(option.Struct("nats", natsSchema).Doc("Brokers to notify of changes."),
		func(o *Options) **NATS { return &o.NATS }),
	option.Into(option.Struct("store", storeSchema).Doc("Where account JWTs are kept."),
		func(o *Options) **Store { return &o.Store }),
	option.Into(option.Struct("logging", loggingSchema).Doc("Logging options."),
		func(o *Options) **Logging { return &o.Logging }),
	option.Into(option.Text("operatorjwtpath").Doc("File with the operator's JWT; required for accepting JWTs."),
		func(o *Options) *string { return &o.OperatorFile }),
	option.Into(option.Text("systemaccountjwtpath").
		Doc("File with the system account's JWT, which is served when the store does not have it."),
		func(o *Options) *string { return &o.SystemAccountFile }),
}, option.Within(func(o *Options) *Replication { return &o.Replication },
	option.Into(option.Text("primary").ShowAs(redact.URL).Doc("URL of an account server to replicate from at start."),
		func(r *Replication) *string { return &r.Primary }),
	option.Into(milliseconds("replicationtimeout").Default(5*time.Second).Doc("Timeout of that replication."),
		func(r *Replication) *time.Duration { return &r.Timeout }),
	option.Into(option.Number("maxreplicationpack").Default(defaultMaxPack).Check(func(n *option.Node, limit int64) {
		if limit < 0 {
			n.Errorf("maxreplicationpack must not be negative")
		}
	}).Doc("Maximum JWTs per pack."), func(r *Replication) *int64 { return &r.MaxPack }),
), option.Within(func(o *Options) *Signing { return &o.Signing },
	option.Into(option.Text("signrequestsubject").Doc("Subject of the service that signs self-signed account JWTs."),
		func(s *Signing) *string { return &s.Subject }),
	option.Into(milliseconds("signrequesttimeout").Default(time.Second).Doc("Timeout of the signing service."),
		func(s *Signing) *time.Duration { return &s.Timeout }),
)).Check(func(o *Options, n *option.Node) {
	// Omitted blocks get their defaults.
	if o.HTTP == nil {
		o.HTTP = httpSchema.New()
	}
	if o.NATS == nil {
		o.NATS = natsSchema.New()
	}
	if o.Store == nil {
		o.Store = storeSchema.New()
	}
	if o.Logging == nil {
		o.Logging = loggingSchema.New()
	}
})

// milliseconds makes an option that holds a duration string, or a number of
// milliseconds.
func milliseconds(name string) *option.Of[time.Duration] {
	return option.Custom(name, "milliseconds or duration", func(n *option.Node) time.Duration {
		var d time.Duration
		var err error
		switch n.Kind() {
		case option.Int:
			d = time.Duration(n.Value.Int) * time.Millisecond
			if d/time.Millisecond != time.Duration(n.Value.Int) {
				err = strconv.ErrRange
			}
		case option.String:
			d, err = time.ParseDuration(n.Value.Text)
		default:
			n.Errorf("%s is a number of milliseconds or a duration", n.Key)
		}
		if err != nil || d < 0 {
			n.Errorf("%s is not a duration: %s", n.Key, n)
		}
		return d
	})
}

func checkPort(n *option.Node, port int64) {
	if port < -1 || port > 65535 {
		n.Errorf("%d is not a valid port", port)
	}
}

// Default returns the default options.
func Default() *Options {
	return schema.Read(option.NewNode("", option.Position{}, &option.Value{Kind: option.Map}, new(option.Report)))
}

// Load reads a configuration file, as TOML if its name ends in .toml. The report lists problems with its options. An
// error means that the file cannot be read or parsed.
func Load(path string, env config.Environment) (*Options, *option.Report, error) {
	tree, err := config.Parse(path, env)
	if err != nil {
		return nil, nil, err
	}
	empty := emptyvalue.Check(tree)
	report := &option.Report{Errors: append(empty.Errors, empty.Unprotected.Errors...), Warnings: empty.Warnings}
	conf.WarnTruncated(tree, report)
	o := schema.Read(option.NewNode("", option.Position{File: path}, tree, report))
	filetext.Files(tree.FileTexts).Report(report)
	return o, report, nil
}

// String renders the options.
func (o *Options) String() string { return schema.Show(o) }
