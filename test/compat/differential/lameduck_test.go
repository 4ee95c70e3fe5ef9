package differential

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestLameDuckDoesNotOfferItselfWhenAnotherServerLeaves(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
		var servers []*server.Server
		for _, route := range routes {
			servers = append(servers, server.Start(t, server.Options{Program: program, Config: fmt.Sprintf(
				`lame_duck_grace_period: "10m", lame_duck_duration: "20m"
				cluster { name: C, listen: %q, routes: ["nats://%s"] }`, route, strings.Join(routes, `", "nats://`))}))
		}
		leaving, stopped, staying := servers[0], servers[1], servers[2]
		offered := func(info wire.Info) []any {
			urls, _ := info["connect_urls"].([]any)
			return urls
		}
		c := wire.Open(t, leaving.Addr())
		c.Send(wire.Login(`"protocol":1`))
		c.Sync()
		info := c.ExpectInfo()
		for len(offered(info)) < len(servers) {
			info = c.ExpectInfo()
		}
		leaving.Signal(syscall.SIGUSR2)
		for info["ldm"] == nil {
			info = c.ExpectInfo()
		}
		stopped.Kill()
		for slices.Contains(offered(info), any(stopped.Addr())) {
			info = c.ExpectInfo()
		}
		if !slices.Equal(offered(info), []any{staying.Addr()}) || info["ldm"] != nil {
			t.Errorf("got %v, want only %s, and no second notice", info, staying.Addr())
		}
		leaving.Kill()
	})
}
