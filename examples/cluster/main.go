package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/server"
)

// configuration is that of one server. All but the first have a route to the first, and learn of the others from it.
const configuration = `
server_name: %s
listen: "127.0.0.1:%d"
http: "127.0.0.1:%d"
cluster { name: example, listen: "127.0.0.1:%d", routes: [%s] }
`

const timeout = 30 * time.Second

func main() {
	freePorts := flag.Bool("free-ports", false, "listen on any free ports")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(os.Stdout, *freePorts, ctx.Done()); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

// run starts the servers, and stops them when stop is closed.
func run(out io.Writer, freePorts bool, stop <-chan struct{}) error {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	var servers []*server.Server
	seed := ""
	for i, name := range []string{"a", "b", "c"} {
		clients := 4222 + i
		monitoring := 8222 + i
		routes := 6222 + i
		if freePorts {
			clients = -1
			monitoring = -1
			routes = -1
		}
		s, err := server.New(server.Options{
			Config: fmt.Sprintf(configuration, name, clients, monitoring, routes, seed), Logger: log,
		})
		if err != nil {
			return err
		}
		defer s.Shutdown()
		if err := s.Start(); err != nil {
			return err
		}
		if i == 0 {
			seed, err = routeURL(s)
			if err != nil {
				return err
			}
		}
		servers = append(servers, s)
		fmt.Fprintf(out, "server %s: %s, monitoring at %s\n", name, s.URL(), s.MonitorURL())
	}
	if err := request(out, servers[1], servers[2]); err != nil {
		return err
	}
	fmt.Fprintln(out, "press Ctrl-C to stop")
	<-stop
	return nil
}

// routeURL returns the quoted URL of a server's route listener.
func routeURL(s *server.Server) (string, error) {
	response, err := http.Get(s.MonitorURL() + "/varz")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var varz struct {
		Cluster struct {
			Port int `json:"cluster_port"`
		}
	}
	err = json.NewDecoder(response.Body).Decode(&varz)
	return fmt.Sprintf(`"nats://127.0.0.1:%d"`, varz.Cluster.Port), err
}

// request sends a request from a client of one server to a service on another.
func request(out io.Writer, from, to *server.Server) error {
	service, err := nats.Connect(to.URL(), nats.Timeout(timeout))
	if err != nil {
		return err
	}
	defer service.Close()
	greeting := []byte("hello from " + service.ConnectedServerName())
	if _, err := service.Subscribe("greet", func(m *nats.Msg) { _ = m.Respond(greeting) }); err != nil {
		return err
	}
	client, err := nats.Connect(from.URL(), nats.Timeout(timeout))
	if err != nil {
		return err
	}
	defer client.Close()
	// There is no responder until the route is up and the subscription has crossed it.
	for deadline := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		reply, err := client.Request("greet", nil, time.Second)
		if err == nil {
			fmt.Fprintf(out, "a client of %s received: %s\n", client.ConnectedServerName(), reply.Data)
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("request across the route: %w", err)
		}
	}
}
