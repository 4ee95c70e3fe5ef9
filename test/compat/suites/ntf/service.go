package ntf

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/synadia-io/orbit.go/ntf/api"
)

// Options is what the tests of nats.go say when they start the service.
type Options struct {
	AdvertiseHost string // the host in the addresses that servers tell their clients; default "localhost"
}

// Service answers requests for servers. Its methods may be called from any goroutine.
type Service struct {
	host string
	dir  string
	own  *server // carries the requests
	nc   *nats.Conn

	mu      sync.Mutex
	created int
	servers map[string]*server // by name: the instance's ID, and in a cluster a suffix that begins with "-"
}

// New starts a server for the requests and answers them until Close.
func New(_ context.Context, o Options) (*Service, error) {
	dir, err := os.MkdirTemp("", "trellis-suite-")
	if err != nil {
		return nil, err
	}
	s := &Service{host: cmp.Or(o.AdvertiseHost, "localhost"), dir: dir, servers: map[string]*server{}}
	if err := s.serve(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Service) serve() (err error) {
	if s.own, err = launch(description{Name: "service", Dir: s.dir}); err != nil {
		return err
	}
	if s.nc, err = nats.Connect(fmt.Sprintf("nats://localhost:%d", s.Port())); err != nil {
		return err
	}
	calls := map[string]func(json.RawMessage) (any, error){
		"tester.create.server":        call(s.create),
		"tester.create.cluster":       call(s.cluster),
		"tester.create.super-cluster": call(s.superCluster),
		"tester.destroy":              call(s.destroy),
		"tester.start.server":         call(s.startAgain),
		"tester.stop.server":          call(s.stop),
		"tester.update.server":        call(s.update),
		"tester.reload.server":        call(s.reload),
	}
	for subject, handle := range calls {
		// Tests run side by side, and a start takes a while.
		if _, err := s.nc.Subscribe(subject, func(m *nats.Msg) { go answer(m, handle) }); err != nil {
			return err
		}
	}
	return s.nc.Flush()
}

// Port returns the port on which the service takes requests.
func (s *Service) Port() int { return s.own.described.Port }

// Close ends all servers and removes what they stored.
func (s *Service) Close() error {
	if s.nc != nil {
		s.nc.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for server := range maps.Values(s.servers) {
		server.stop()
	}
	if s.own != nil {
		s.own.stop()
	}
	return os.RemoveAll(s.dir)
}

// call makes a handler of raw requests from one of decoded requests.
func call[Q, A any](handle func(Q) (A, error)) func(json.RawMessage) (any, error) {
	return func(text json.RawMessage) (any, error) {
		var request Q
		if err := json.Unmarshal(text, &request); err != nil {
			return nil, err
		}
		return handle(request)
	}
}

func answer(m *nats.Msg, handle func(json.RawMessage) (any, error)) {
	reply := nats.NewMsg(m.Reply)
	result, err := handle(m.Data)
	if err == nil {
		reply.Data, err = json.Marshal(result)
	}
	if err != nil {
		reply.Header.Set("Nats-Service-Error", err.Error())
	}
	// The test whose request it was has a deadline of its own.
	_ = m.RespondMsg(reply)
}

func (s *Service) create(r api.CreateServerRequest) (*api.CreateResponse, error) {
	s.mu.Lock()
	s.created++
	name := fmt.Sprintf("n%d", s.created)
	s.mu.Unlock()
	d := description{Name: name, Dir: filepath.Join(s.dir, name), JetStream: r.JetStream, Advertise: s.host, Snippets: r.Snippets}
	if err := os.Mkdir(d.Dir, 0o700); err != nil {
		return nil, err
	}
	material, err := d.secure(r.TLS)
	if err != nil {
		return nil, err
	}
	launched, err := launch(d)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.servers[name] = launched
	s.mu.Unlock()
	managed := &api.ManagedServer{Name: name, Port: launched.described.Port, Running: true}
	managed.Ports = launched.described.Ports
	return &api.CreateResponse{ID: name, Description: r.Description, Kind: "server", Servers: []*api.ManagedServer{managed}, TLS: material}, nil
}

func (s *Service) superCluster(struct{}) (any, error) {
	return nil, errors.New("trellis has no superclusters")
}

func (s *Service) destroy(r api.DestroyRequest) (*api.DestroyResponse, error) {
	var members []*server
	s.mu.Lock()
	for name, found := range s.servers {
		if name == r.InstanceID || strings.HasPrefix(name, r.InstanceID+"-") {
			members = append(members, found)
			delete(s.servers, name)
		}
	}
	s.mu.Unlock()
	if members == nil {
		return nil, fmt.Errorf("there is no instance %s", r.InstanceID)
	}
	var err error
	for _, found := range members {
		found.stop()
		err = errors.Join(err, os.RemoveAll(found.described.Dir))
	}
	return &api.DestroyResponse{Destroyed: true}, err
}

func (s *Service) startAgain(r api.StartServerRequest) (*api.StartServerResponse, error) {
	found, err := s.find(r.Name)
	if err != nil {
		return nil, err
	}
	return &api.StartServerResponse{Started: true}, found.start()
}

func (s *Service) stop(r api.StopServerRequest) (*api.StopServerResponse, error) {
	found, err := s.find(r.Name)
	if err != nil {
		return nil, err
	}
	found.stop()
	return &api.StopServerResponse{Shutdown: true}, nil
}

// update writes a new configuration, which a later reload or start takes.
func (s *Service) update(r api.UpdateServerRequest) (*api.UpdateServerResponse, error) {
	found, err := s.find(r.Name)
	if err != nil {
		return nil, err
	}
	found.mu.Lock()
	defer found.mu.Unlock()
	found.described.Snippets = r.Snippets
	if r.TLSTimeout != nil && found.described.TLS != nil {
		found.described.TLS.Timeout = *r.TLSTimeout
	}
	return &api.UpdateServerResponse{Updated: true}, found.configure()
}

func (s *Service) reload(r api.ReloadServerRequest) (*api.ReloadServerResponse, error) {
	found, err := s.find(r.Name)
	if err != nil {
		return nil, err
	}
	return &api.ReloadServerResponse{Reloaded: true}, found.reload()
}

func (s *Service) find(name string) (*server, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := s.servers[name]; found != nil {
		return found, nil
	}
	return nil, fmt.Errorf("there is no server %s", name)
}
