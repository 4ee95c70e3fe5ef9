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
	configFile = flag.String("c", "examples/shop/shop.conf", "the configuration of the broker")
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
	config, err := filepath.Abs(*configFile)
	if err != nil {
		return err
	}
	leave, err := enter(*dir)
	if err != nil {
		return err
	}
	defer leave()
	db, err := openDatabase(ctx, "shop.db")
	if err != nil {
		return err
	}
	defer db.Close()

	urls := *servers
	if urls == "" {
		srv, err := startBroker(config)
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

// enter changes to the folder of the data, since the paths in the configuration are relative. Without a name it makes
// a temporary folder, which leave removes.
func enter(folder string) (leave func(), err error) {
	if folder != "" {
		return func() {}, errors.Join(os.MkdirAll(folder, 0o700), os.Chdir(folder))
	}
	folder, err = os.MkdirTemp("", "trellis-shop-")
	if err != nil {
		return nil, err
	}
	return func() { os.RemoveAll(folder) }, os.Chdir(folder)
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
