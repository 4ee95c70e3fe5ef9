package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/trellismq/trellis/server"
)

var (
	configFile = flag.String("c", "examples/shop/shop.conf", "the configuration of the broker, beside its files")
	dir        = flag.String("dir", "", "the folder of shop.db and the broker's data (default: a temporary one)")
	listen     = flag.String("listen", "127.0.0.1:9000", "the address of the page and of billing's webhook")
	api        = flag.String("api", "http://127.0.0.1:8080", "where browsers find the broker's HTTP API")
	servers    = flag.String("servers", "", "URLs of running brokers, separated by commas (default: start one)")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "shop:", err)
		os.Exit(1)
	}
}

// run serves the shop until ctx ends.
func run(ctx context.Context) error {
	state, cleanUp, err := makeStateFolder(*dir)
	if err != nil {
		return err
	}
	defer cleanUp()
	// The configuration names its files relative to its own folder, and finds the data by the variable.
	if err := errors.Join(os.Chdir(filepath.Dir(*configFile)), os.Setenv("STATE", state)); err != nil {
		return err
	}
	db, err := openDatabase(ctx, filepath.Join(state, "shop.db"))
	if err != nil {
		return err
	}
	defer db.Close()

	urls := *servers
	if urls == "" {
		srv, err := startBroker(filepath.Base(*configFile))
		if err != nil {
			return err
		}
		defer srv.Shutdown()
		urls = srv.URL()
	}
	b, err := newBilling(urls)
	if err != nil {
		return fmt.Errorf("starting billing: %w", err)
	}
	defer b.nc.Close()
	return serve(ctx, newSite(&customers{db: db}, b, *api))
}

// makeStateFolder returns the absolute path of the data's folder. Without a name it makes a temporary one, which
// cleanUp removes.
func makeStateFolder(name string) (path string, cleanUp func(), err error) {
	if name == "" {
		path, err = os.MkdirTemp("", "trellis-shop-")
		return path, func() { os.RemoveAll(path) }, err
	}
	path, err = filepath.Abs(name)
	return path, func() {}, errors.Join(err, os.MkdirAll(name, 0o700))
}

// startBroker does in this process what "trellis -c" does.
func startBroker(config string) (*server.Server, error) {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	srv, err := server.New(server.Options{ConfigFile: config, Logger: log})
	if err != nil {
		return nil, err
	}
	return srv, srv.Start()
}

func serve(ctx context.Context, site http.Handler) error {
	listener, err := net.Listen("tcp", *listen)
	if err != nil {
		return err
	}
	web := &http.Server{Handler: site, ReadTimeout: 30 * time.Second}
	context.AfterFunc(ctx, func() { web.Close() })
	fmt.Fprintf(os.Stderr, "The shop is at http://%s\n", listener.Addr())
	if err := web.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
