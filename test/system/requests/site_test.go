//go:build integration

package requests

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// All times are virtual.
const (
	patience = time.Minute
	// moment is enough for a message to cross the cluster and be stored.
	moment = 30 * time.Millisecond
)

const accounts = `
accounts {
  APP { jetstream: enabled, users: [ { user: app, password: pw } ] }
  SYS { users: [ { user: sys, password: pw } ] }
}
system_account: SYS
`

// site is one server or a cluster, with clients of the first server.
type site struct {
	t       *testing.T // of the current request
	number  int        // of the current request
	servers []*testcluster.Server

	config             string // options besides those that start is given
	leafAddr, socket   string
	appLogin, sysLogin nats.Option
	app, sys           *nats.Conn

	operator *operator // only in the family claims
	results  *results  // only in the family plugins
}

func newSite(t *testing.T, servers int) *site {
	c := testcluster.Start(t, testcluster.Options{})
	s := &site{t: t, appLogin: nats.UserInfo("app", "pw"), sysLogin: nats.UserInfo("sys", "pw")}
	s.servers = c.ReserveCluster(testcluster.Name, servers, testcluster.Settings{Standalone: servers == 1})
	s.leafAddr = s.servers[0].ReserveLeafAddr()
	s.socket = filepath.Join(shortdir.New(t), "admin")
	return s
}

// start starts the servers. In config, DIR stands for a folder of each server.
func (s *site) start(config string) {
	config += "\n" + s.config + `
		server_tags: [tag]
		jetstream { store_dir: "DIR/js", max_memory_store: 1GB, max_file_store: 1GB }
	`
	for _, server := range s.servers {
		server.Settings.Config = strings.ReplaceAll(config, `"DIR/`, `"`+filepath.ToSlash(s.t.TempDir())+"/")
	}
	s.servers[0].Settings.Config += fmt.Sprintf("admin_socket: %q\nleafnodes { listen: %q }", s.socket, s.leafAddr)
	s.launch()
}

func (s *site) launch() {
	for _, server := range s.servers {
		s.require(server.TryStart())
	}
	poll.Until(s.t, func() (err error) {
		s.sys, err = s.connect(s.sysLogin)
		return err
	})
	var err error
	s.app, err = s.connect(s.appLogin)
	s.require(err)
	for _, server := range s.servers {
		poll.Until(s.t, func() error {
			m, err := s.sys.Request("$SYS.REQ.SERVER."+server.ID()+".HEALTHZ", nil, time.Second)
			if err == nil && !strings.Contains(string(m.Data), `"status":"ok"`) {
				return fmt.Errorf("%s is not healthy: %v", server.Name, parse(string(m.Data)).(object)["data"])
			}
			return err
		})
	}
}

// connect returns a client that ends with the current test.
func (s *site) connect(login nats.Option) (*nats.Conn, error) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	nc, err := vnet.Connect(s.servers[0].URL(), login, quiet, nats.NoReconnect(), nats.Timeout(patience))
	if err == nil {
		s.t.Cleanup(nc.Close)
	}
	return nc, err
}

func (s *site) require(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%.1000v", err)
	}
}

// expand fills in the number of the request, and the number of replicas.
func (s *site) expand(text string) string {
	text = strings.ReplaceAll(text, "#", strconv.Itoa(s.number))
	return strings.ReplaceAll(text, `"num_replicas":3`, `"num_replicas":`+strconv.Itoa(len(s.servers)))
}

// request returns the response, which must arrive.
func (s *site) request(from *nats.Conn, subject, body string) *nats.Msg {
	s.t.Helper()
	m, err := from.Request(s.expand(subject), []byte(body), patience)
	if err != nil {
		s.t.Fatalf("no response from %s: %v; last error: %.300s", s.expand(subject), err, s.lastLogged("[ERR]"))
	}
	return m
}

// call sends a request to the JetStream API, and returns the error in the response.
func (s *site) call(operation, body string) error {
	s.t.Helper()
	return errorIn(s.request(s.app, "$JS.API."+operation, s.expand(body)))
}

func errorIn(m *nats.Msg) error {
	if status := m.Header.Get("Status"); status != "" {
		return errors.New(status + " " + m.Header.Get("Description"))
	}
	var response struct{ Error json.RawMessage }
	if json.Unmarshal(m.Data, &response) == nil && response.Error != nil {
		return errors.New(string(response.Error))
	}
	return nil
}

// subscribe returns a subscription that ends with the current test.
func (s *site) subscribe(subject string) *nats.Subscription {
	sub, err := s.app.SubscribeSync(s.expand(subject))
	s.require(err)
	s.t.Cleanup(func() { _ = sub.Unsubscribe() })
	return sub
}

func (s *site) lastLogged(text string) string {
	for _, server := range s.servers {
		for _, line := range slices.Backward(server.Log.Lines()) {
			if strings.Contains(line, text) {
				return line
			}
		}
	}
	return ""
}

// fileStreams returns the names of the streams that must outlast a restart.
func (s *site) fileStreams() (names []string) {
	var list struct{ Streams []string }
	m := s.request(s.app, "$JS.API.STREAM.NAMES", "")
	s.require(errors.Join(errorIn(m), json.Unmarshal(m.Data, &list)))
	for _, name := range list.Streams {
		var info api.StreamResponse
		m := s.request(s.app, "$JS.API.STREAM.INFO."+name, "")
		if err := errors.Join(errorIn(m), json.Unmarshal(m.Data, &info)); err != nil {
			s.t.Errorf("stream %s: %v", name, err)
		} else if info.Config.Storage == api.FileStorage {
			names = append(names, name)
		}
		var consumers struct{ Offline map[string]string }
		s.require(json.Unmarshal(s.request(s.app, "$JS.API.CONSUMER.LIST."+name, "").Data, &consumers))
		if len(consumers.Offline) > 0 {
			s.t.Errorf("stream %s has offline consumers: %.300v", name, consumers.Offline)
		}
	}
	return names
}

func (s *site) checkRestart() {
	time.Sleep(2 * time.Second) // for the timers that the requests have set
	before := s.fileStreams()
	for _, server := range s.servers {
		server.Stop()
	}
	s.launch()
	if after := s.fileStreams(); !slices.Equal(before, after) {
		s.t.Errorf("the streams were %v, and are %v after a restart", before, after)
	}
	s.require(errorIn(s.request(s.sys, "$SYS.REQ.SERVER.PING.JSZ", `{"accounts":true,"consumer":true,"config":true}`)))
	s.createStream("LAST")
}
