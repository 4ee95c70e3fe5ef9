//go:build integration && unix

package commands

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

func TestEveryVerbGetsAnAnswerOrTheNameOfItsMissingModule(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"trellis-core", "trellis"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			socket, isCore := filepath.Join(shortdir.New(t), "admin"), program == "trellis-core"
			options := server.Options{Config: fmt.Sprintf(`admin_socket: %q
				system_account: SYS
				accounts { SYS { users: [{user: sys, password: sys}] } }`, socket)}
			if isCore {
				options.Program = server.Build(t, "github.com/trellismq/trellis/cmd/trellis-core")
			}
			sys, err := nats.Connect(server.Start(t, options).URL("sys:sys"))
			if err != nil {
				t.Fatal(err)
			}
			defer sys.Close()
			for _, verb := range admin.Verbs() {
				for _, answer := range answersTo(t, verb, socket, sys) {
					_, named, _ := strings.Cut(answer, "trellis build --with ")
					named, _, _ = strings.Cut(named, "`")
					if isCore && named != verb.Module() || !isCore && named != "" {
						t.Errorf("%s, of module %q: %s", verb.Name(), verb.Module(), answer)
					}
				}
			}
			if isCore {
				r := run(t, "doctor", "--socket", socket).expect(t, fails, `built without module "streams"`)
				if strings.Contains(r.stderr, "older release") {
					t.Errorf("doctor says: %s", r.stderr)
				}
			}
		})
	}
}

// answersTo sends an empty request in each way that the verb is served.
func answersTo(t *testing.T, verb admin.Verb, socket string, sys *nats.Conn) []string {
	t.Helper()
	response, err := connect.Admin(t.Context(), socket, verb.Name(), []byte("{}"))
	if err != nil {
		t.Fatalf("%s: %v", verb.Name(), err)
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	body, err := io.ReadAll(response.Body)
	unknown := response.StatusCode == http.StatusNotFound && strings.Contains(string(body), "page not found")
	if err != nil || unknown {
		t.Fatalf("%s on the socket: %s, %v", verb.Name(), body, err)
	}
	m, err := sys.Request("$SYS.REQ.SERVER."+sys.ConnectedServerId()+"."+verb.Name(), []byte("{}"), server.Patience)
	switch {
	case verb.SocketOnly() && errors.Is(err, nats.ErrNoResponders):
		return []string{string(body)}
	case verb.SocketOnly() || err != nil:
		t.Fatalf("%s in the system account: %v, %v", verb.Name(), m, err)
	}
	return []string{string(body), string(m.Data)}
}
