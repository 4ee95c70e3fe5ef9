package accountserver

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestLoad(t *testing.T) {
	const conf = `
logging { debug: true, time: false }
http { host: 0.0.0.0, port: 9091, readtimeout: 100, writetimeout: "2s", tls { cert: a, key: b } }
nats { servers: [ "nats://a", "nats://b" ], connecttimeout: 10, reconnectwait: 0, maxreconnects: 3, usercredentials: c, tls { root: d } }
store { dir: jwts, shard: true, readonly: true, cleanupinterval: 86400000 }
operatorjwtpath: o
systemaccountjwtpath: s
primary: "http://p"
replicationtimeout: 7
maxreplicationpack: 8
signrequestsubject: sign
signrequesttimeout: 9
`
	const toml = `
operatorjwtpath = "o"
systemaccountjwtpath = "s"
primary = "http://p"
replicationtimeout = 7
maxreplicationpack = 8
signrequestsubject = "sign"
signrequesttimeout = 9
logging = { debug = true, time = false }
http = { host = "0.0.0.0", port = 9091, readtimeout = 100, writetimeout = "2s", tls = { cert = "a", key = "b" } }
nats = { servers = [ "nats://a", "nats://b" ], connecttimeout = 10, reconnectwait = 0, maxreconnects = 3, usercredentials = "c", tls = { root = "d" } }
store = { dir = "jwts", shard = true, readonly = true, cleanupinterval = 86400000 }
`
	for name, text := range map[string]string{"a.conf": conf, "a.toml": toml} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		o, report, err := Load(path, nil)
		if err != nil || !report.Clean() {
			t.Fatalf("%s: %v %v", name, err, report)
		}
		if h := *o.HTTP; h.Host != "0.0.0.0" || h.Port != 9091 || h.ReadTimeout != 100*time.Millisecond || h.WriteTimeout != 2*time.Second || *h.TLS != (TLS{Cert: "a", Key: "b"}) {
			t.Errorf("%s: http %+v", name, h)
		}
		if n := *o.NATS; len(n.Servers) != 2 || n.ConnectTimeout != 10*time.Millisecond || n.ReconnectWait != time.Second || n.MaxReconnects != 3 || n.UserCredentials != "c" || n.TLS.Root != "d" {
			t.Errorf("%s: nats %+v", name, n)
		}
		if s := *o.Store; s != (Store{Dir: "jwts", Shard: true, ReadOnly: true, CleanupInterval: 24 * time.Hour}) {
			t.Errorf("%s: store %+v", name, s)
		}
		if l := *o.Logging; l != (Logging{Debug: true, Colors: true, PID: true}) {
			t.Errorf("%s: logging %+v", name, l)
		}
		if o.OperatorFile != "o" || o.SystemAccountFile != "s" ||
			o.Replication != (Replication{"http://p", 7 * time.Millisecond, 8}) || o.Signing != (Signing{"sign", 9 * time.Millisecond}) {
			t.Errorf("%s: %+v", name, o)
		}
	}
}

func TestDefault(t *testing.T) {
	o := Default()
	if o.HTTP.Host != "localhost" || o.HTTP.Port != 9090 || o.HTTP.ReadTimeout != 5*time.Second || o.HTTP.TLS != nil ||
		o.Store.Dir != "." || o.NATS.MaxReconnects != -1 || o.NATS.ReconnectWait != time.Second || !o.Logging.Time ||
		o.Replication.MaxPack != 10000 || o.Replication.Timeout != 5*time.Second || o.Signing.Timeout != time.Second {
		t.Errorf("%v", o)
	}
}
