package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// loginClients connect at the same time, each as another user, so that no two logins can share a look-up.
const loginClients = 16

// loginScript finds a token in a bucket, as the script in docs/plugins/auth.md does.
const loginScript = `export default function (attempt, ctx) {
  const entry = ctx.kv("STREAMS/keys").get(ctx.sha256(attempt.token))?.json();
  if (!entry) return;
  const name = ctx.subjectToken(entry.user);
  return { user: entry.user, account: "BENCH",
    publish: ["users." + name + ".>"], subscribe: ["_INBOX." + name + ".>"] };
}`

// A userSource says where the users of a login scenario are.
type userSource int

const (
	inWebService userSource = iota + 1
	inBucket
	inJWTs
)

func loginScenarios() []scenario {
	return []scenario{
		{name: "login, http", counts: "login", rawOnly: true, tenants: true, users: inWebService},
		{name: "login, script", counts: "login", rawOnly: true, tenants: true, users: inBucket, streams: inMemory},
		{name: "login, operator", counts: "login", rawOnly: true, tenants: true, users: inJWTs},
	}
}

// A userRecord is what a look-up finds.
type userRecord struct {
	User      string   `json:"user"`
	Account   string   `json:"account"`
	Publish   []string `json:"publish"`
	Subscribe []string `json:"subscribe"`
}

func recordOf(user string) userRecord {
	return userRecord{user, "BENCH", []string{"users." + user + ".>"}, []string{"_INBOX." + user + ".>"}}
}

// A loginBackend holds the users for one measurement. Trellis looks them up itself, and nats-server through a callout.
type loginBackend struct {
	source  userSource
	service *httptest.Server
	issuer  nkeys.KeyPair // of the users' JWTs; nil if Trellis looks the users up
	conns   []*nats.Conn
}

// prepare adds the backend to a program's configuration. The caller must close it, even after an error.
func (b *loginBackend) prepare(p *program, dir string) (err error) {
	if b.source == inJWTs {
		return b.prepareOperator(p)
	}
	entry := ""
	if b.source == inWebService {
		b.service = httptest.NewServer(http.HandlerFunc(serveUser))
		entry = fmt.Sprintf("driver: http, config: { url: %q }", b.service.URL)
	} else {
		file := filepath.Join(dir, "login.js")
		entry = fmt.Sprintf(`script: %q, grants: { kv: ["STREAMS/keys"] }`, file)
		err = os.WriteFile(file, []byte(loginScript), 0o600)
	}
	if p.name == trellisName || err != nil {
		p.more = fmt.Appendf(nil, "auth: [ { driver: userpass }, { %s } ]\n", entry)
		return err
	}
	b.issuer, err = nkeys.CreateAccount()
	if err != nil {
		return err
	}
	key, err := b.issuer.PublicKey()
	const callout = "authorization { auth_callout { issuer: %s, account: IMPORTER, auth_users: [%s, %s, %s] } }\n"
	p.more = fmt.Appendf(nil, callout, key, importerUser, benchUser, streamUser)
	return err
}

func serveUser(w http.ResponseWriter, r *http.Request) {
	var attempt struct{ User, Password string }
	if json.NewDecoder(r.Body).Decode(&attempt) != nil || attempt.Password != benchPassword {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	_ = json.NewEncoder(w).Encode(recordOf(attempt.User)) // a login fails without it
}

// start fills the bucket, starts the callout service if one is needed, and lets the clients log in.
func (b *loginBackend) start(ctx context.Context, l *load) error {
	if b.source == inJWTs {
		return b.startJWTUsers(ctx, l)
	}
	users := numbered("user-%d", loginClients)
	var find lookUp
	var err error
	if b.source == inBucket {
		find, err = b.fillBucket(l.addr, users)
	} else {
		find = askWebService(b.service.URL)
	}
	if err == nil && b.issuer != nil {
		err = b.serveCallout(l.addr, find)
	}
	for i := 0; i < len(users) && err == nil; i++ {
		addr := l.addr.as(users[i])
		if b.source == inBucket {
			addr.token = users[i]
		}
		err = awaitLogin(ctx, addr)
		if err == nil {
			err = l.addCounted(startConnector(addr), nil)
		}
	}
	return err
}

// awaitLogin waits until Trellis has loaded a new bucket.
func awaitLogin(ctx context.Context, addr address) error {
	for began := time.Now(); ; {
		conn, err := dialRaw(addr)
		if err == nil {
			conn.close()
			return nil
		}
		if time.Since(began) > readyWithin || pause(ctx, 20*time.Millisecond) != nil {
			return err
		}
	}
}

func (b *loginBackend) connect(addr address, user string) (*nats.Conn, error) {
	nc, err := nats.Connect(addr.String(), nats.UserInfo(user, benchPassword), nats.NoReconnect())
	if err == nil {
		b.conns = append(b.conns, nc)
	}
	return nc, err
}

func tokenKey(token string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(token))) }

// fillBucket stores a token for each user, which is the user's name.
func (b *loginBackend) fillBucket(addr address, users []string) (lookUp, error) {
	nc, err := b.connect(addr, streamUser)
	if err != nil {
		return nil, err
	}
	js, err := nc.JetStream()
	if err != nil {
		return nil, err
	}
	bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "keys", Storage: nats.MemoryStorage})
	for i := 0; i < len(users) && err == nil; i++ {
		_, err = bucket.Put(tokenKey(users[i]), fmt.Appendf(nil, `{"user": %q}`, users[i]))
	}
	return readBucket(bucket), err
}

func (b *loginBackend) close() {
	for _, nc := range b.conns {
		nc.Close()
	}
	if b.service != nil {
		b.service.Close()
	}
}
