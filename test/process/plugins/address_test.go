//go:build integration

package plugins

import (
	"bufio"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// listening runs an authenticator of the program under test for brokers that reach it by
// address, until stop is called.
func listening(t *testing.T, args ...string) (address string, stop func()) {
	t.Helper()
	cmd := exec.Command(server.Binary(t), append([]string{"plugin", "serve", "auth/userpass", "listen"}, args...)...)
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stderr)
	for lines.Scan() {
		if _, found, ok := strings.Cut(lines.Text(), "listening on "); ok {
			address = found
			break
		}
		t.Log(lines.Text())
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines.Scan() {
			continue // or the plugin would wait for somebody to read its log
		}
		_ = cmd.Wait()
	}()
	stop = func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-ended
	}
	t.Cleanup(stop)
	if address == "" {
		t.Fatal("the plugin does not listen")
	}
	return address, stop
}

func TestAuthenticatorByAddress(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "ca")
	plugin, broker := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Named("CN=broker"))
	files := []string{"-cert", plugin.CertFile, "-key", plugin.KeyFile, "-ca", ca.Pair().CertFile}
	address, stop := listening(t, append(files, "-address", freeport.Addr(t))...)
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`auth: [ {
		address: %q, config: { users: [ { user: derek, password: derek-secret } ] }
		tls { cert_file: %q, key_file: %q, ca_file: %q }
	} ]
	authorization { timeout: 30 }`, address, broker.CertFile, broker.KeyFile, ca.Pair().CertFile)})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("derek:derek-secret")))
	refused(t, s, "derek:wrong-secret")

	stop()
	s.WaitFor("restarting it")
	listening(t, append(files, "-address", address)...)
	natsgo.Flush(t, natsgo.Connect(t, s.URL("derek:derek-secret")))
}

func TestAddressOnThisMachine(t *testing.T) {
	t.Parallel()
	address, _ := listening(t, "-address", "unix:"+shortdir.New(t)+"/s")
	s := server.Start(t, server.Options{Config: fmt.Sprintf(
		`auth: [ { address: "unix:%s", config: { users: [ { user: derek, password: derek-secret } ] } } ]`, address)})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("derek:derek-secret")))
}

// What keeps a plugin from being used is told with the place in the configuration, and nobody is let in.
func TestAddressesThatFail(t *testing.T) {
	for name, test := range map[string]struct{ entry, want string }{
		"nobody there": {`address: "unix:/nowhere/s"`, "1:8: auth/s: unix:/nowhere/s: "},
		"no TLS":       {`address: "127.0.0.1:1"`, `the "tls" block is missing`},
		"no address":   {`address: "plugin"`, "missing port in address"},
		"no file":      {`address: "127.0.0.1:1", tls { cert_file: a, key_file: b, ca_file: c }`, "open c: no such file"},
		"unknown":      {`address: "unix:/s", sha256: x`, `unknown field "sha256"`},
		"grants":       {`process: "/bin/true", grants: { files: "." }`, `unknown grant "files"`}, // nothing would enforce them
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := server.Launch(t, server.Options{Config: "auth: [ { " + test.entry + " } ]"})
			if code := s.Wait(); code != 1 || !strings.Contains(s.Stderr(), test.want) {
				t.Errorf("exit code %d, want %q in:\n%s", code, test.want, s.Stderr())
			}
		})
	}
}
