package differential

import (
	"bufio"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestServersAnnounceTheSameCapabilities(t *testing.T) {
	t.Parallel()
	servers := startBoth(t, `server_name: one, jetstream { store_dir: data }`)
	requireSame(t, "connect", both(servers, func(s *server.Server) any {
		conn, err := net.Dial("tcp", s.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(server.Patience)); err != nil {
			t.Fatal(err)
		}
		line, err := bufio.NewReader(conn).ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		info, ok := decode([]byte(strings.TrimPrefix(line, "INFO "))).(map[string]any)
		if !ok {
			t.Fatalf("the first line is %q", line)
		}
		for _, perProcess := range []string{"server_id", "port", "client_id", "xkey", "git_commit", "go"} {
			delete(info, perProcess)
		}
		return info
	}))
}
