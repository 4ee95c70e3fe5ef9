package ntf

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"text/template"
	"time"
)

// patience is how long a start or a reload may take on a busy machine; the tests wait as long for the service.
const patience = 30 * time.Second

// description is what the configuration of a server is made of.
type description struct {
	JetStream bool
	Advertise string            // host that clients are told; empty: none
	Snippets  map[string]string // parts of the configuration that the test wrote, by what they replace
	TLS       *certificates

	Name  string
	Dir   string
	Port  int
	Ports map[string]int // further listeners, by name

	RoutePort int   // 0 for a single server
	Routes    []int // the route ports of the cluster
}

// Listener returns the test's block for a listener, which may refer to the ports and the certificates.
func (d description) Listener(name string) (string, error) {
	paths := strings.NewReplacer(".TLS.CertFile", ".TLS.Server", ".TLS.KeyFile", ".TLS.Key")
	// Trellis refuses an open port on all addresses beside a client port on loopback.
	block := strings.Replace(d.Snippets[name], "port: {{", `host: "127.0.0.1", port: {{`, 1)
	snippet, err := template.New(name).Parse(paths.Replace(block))
	if err != nil {
		return "", err
	}
	var text strings.Builder
	err = snippet.Execute(&text, d)
	return text.String(), err
}

const clusterName = "C1"

// The accounts and their users are those which the tests expect of the service when they name none.
var configuration = template.Must(template.New("server.conf").Parse(`
{{ with .Snippets.top }}{{ . }}{{ end }}
server_name: "{{ .Name }}"
listen: "127.0.0.1:{{ .Port }}"
{{ with .Advertise }}client_advertise: "{{ . }}:{{ $.Port }}"{{ end }}
{{ if .JetStream }}jetstream { enabled: true, store_dir: "{{ .Dir }}"
{{ with .Snippets.jetstream }}{{ . }}{{ end }}
}{{ end }}
{{ with .RoutePort }}cluster { name: ` + clusterName + `, listen: "127.0.0.1:{{ . }}"
  routes: [ {{ range $.Routes }}"nats://127.0.0.1:{{ . }}", {{ end }} ]
}{{ end }}
{{ .Listener "leafnode" }}
{{ .Listener "websocket" }}
{{ with .TLS }}tls {
  cert_file: "{{ .Server }}", key_file: "{{ .Key }}", ca_file: "{{ .CA }}"
  verify: {{ .Mutual }}, handshake_first: {{ .HandshakeFirst }}, timeout: {{ .Timeout }}
}{{ end }}
{{ with .Snippets.system_account }}{{ . }}{{ else }}system_account: "$SYS"{{ end }}
{{ with .Snippets.authorization }}{{ . }}{{ else }}no_auth_user: user1{{ end }}
{{ with .Snippets.accounts }}{{ . }}{{ else }}accounts {
  USERS1 { users = [ { user: "user1", pass: "password" } ], jetstream: {{ .JetStream }} }
  $SYS { users = [ { user: "system", pass: "password" } ] }
}{{ end }}
`))

// server is a process of the program; when it was stopped, it can be started again with what it stored.
type server struct {
	mu        sync.Mutex // one change at a time
	described description
	cmd       *exec.Cmd
	news      chan string  // lines of its log that end a start or a reload; closed when the process has ended
	last      string       // line of its log, to be read when it has ended
	routes    atomic.Int64 // open route connections
}

// launch makes a server and returns when it takes clients. Its folder is there already.
func launch(d description) (*server, error) {
	if d.Snippets["mqtt"] != "" {
		return nil, errors.New("trellis has no mqtt")
	}
	var err error
	if d.Port, err = freePort(); err != nil {
		return nil, err
	}
	d.Ports = make(map[string]int)
	for _, listener := range []string{"leafnode", "websocket"} {
		if d.Snippets[listener] == "" {
			continue
		}
		if d.Ports[listener], err = freePort(); err != nil {
			return nil, err
		}
	}
	launched := &server{described: d}
	if err := launched.configure(); err != nil {
		return nil, err
	}
	return launched, launched.start()
}

// freePort returns a port that stays free while a server is stopped: the system gives the ports of this range to nobody who does not ask for them.
func freePort() (int, error) {
	for range 100 {
		port := 10000 + rand.IntN(20000)
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			return port, l.Close()
		}
	}
	return 0, errors.New("no port is free")
}

func (s *server) path() string { return filepath.Join(s.described.Dir, "server.conf") }

func (s *server) configure() error {
	var text strings.Builder
	if err := configuration.Execute(&text, s.described); err != nil {
		return err
	}
	return os.WriteFile(s.path(), []byte(text.String()), 0o600)
}

// start runs the program and returns when it takes clients.
func (s *server) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cmd = exec.Command(os.Getenv("TRELLIS_TEST_BINARY"), "-c", s.path())
	adopt(s.cmd)
	log, err := s.cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := s.cmd.Start(); err != nil {
		return err
	}
	s.news = make(chan string, 100)
	s.routes.Store(0)
	go s.follow(log)
	return s.await("Server is ready")
}

// follow reads the log to its end. What a crash writes is shown among the output of the tests.
func (s *server) follow(log io.Reader) {
	defer close(s.news)
	crashed := false
	for lines := bufio.NewScanner(log); lines.Scan(); {
		line := lines.Text()
		s.last = line
		crashed = crashed || strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ")
		switch {
		case crashed:
			fmt.Fprintln(os.Stderr, line)
		case strings.Contains(line, "Route connection created"):
			s.routes.Add(1)
		case strings.Contains(line, "Router connection closed"):
			s.routes.Add(-1)
		case strings.Contains(line, "Server is ready"), strings.Contains(line, "eload"), strings.Contains(line, "[FTL]"):
			s.news <- line
		}
	}
}

// await returns when the log says what was hoped for, and an error when it says something else.
func (s *server) await(hoped string) error {
	for deadline := time.After(patience); ; {
		select {
		case line, running := <-s.news:
			switch {
			case !running:
				return fmt.Errorf("the program ended: %s", s.last)
			case strings.Contains(line, hoped):
				return nil
			case strings.Contains(line, "[FTL]"), strings.Contains(line, "Failed to reload"):
				return errors.New(line)
			}
		case <-deadline:
			return fmt.Errorf("the program did not say %q within %s", hoped, patience)
		}
	}
}

// stop ends the process in the orderly way; nothing happens when it does not run.
func (s *server) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil || s.cmd.Process == nil {
		return
	}
	// A process that has ended already is what is wanted, whatever its exit code.
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	for range s.news {
	}
	_ = s.cmd.Wait()
	s.cmd = nil
}

func (s *server) reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	return s.await("Reloaded server configuration")
}
