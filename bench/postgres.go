package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// databaseRoundTrip is the delay between the server and PostgreSQL, there and back.
	databaseRoundTrip = 2 * time.Millisecond
	// nobody is the user and group that run PostgreSQL in place of root, which it refuses.
	nobody = 65534
)

// postgresScenarios keep their streams in a PostgreSQL whose programs are in a directory.
func postgresScenarios(programs string) []scenario {
	row := func(name, counts string, start func(*load, generator) error) scenario {
		return scenario{
			name: "postgres at 2 ms: " + name, counts: counts, start: start,
			streams: durable, stretch: 2, postgres: programs,
		}
	}
	return []scenario{
		row("sync, 1 client", stored, storing{clients: 1, size: 128, waits: true}.in(durable)),
		row("sync, 16 clients", stored, storing{clients: 16, size: 128, waits: true}.in(durable)),
	}
}

// A database is a new PostgreSQL, which may be behind a proxy that delays.
type database struct {
	programs string
	dir      string
	process  *exec.Cmd
	cancel   context.CancelFunc // ends the proxy
}

// start returns the configuration of a store in the database. Call stop also after an error.
func (d *database) start(ctx context.Context, roundTrip time.Duration) (configuration []byte, err error) {
	ctx, d.cancel = context.WithCancel(ctx)
	if err := d.create(); err != nil {
		return nil, err
	}
	addr, err := freeAddress()
	if err != nil {
		return nil, err
	}
	host, port := addr.Addr().String(), strconv.Itoa(int(addr.Port()))
	process := d.command("postgres", "-D", d.dir, "-h", host, "-p", port, "-k", "")
	if err := process.Start(); err != nil {
		return nil, err
	}
	d.process = process
	starting, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	for d.command("pg_isready", "-h", host, "-p", port).Run() != nil {
		if err := pause(starting, 50*time.Millisecond); err != nil {
			return nil, fmt.Errorf("waiting for PostgreSQL: %w", err)
		}
	}
	if roundTrip > 0 {
		delay := new(atomic.Int64)
		delay.Store(int64(roundTrip / 2))
		addr, err = startProxy(ctx, addr, delay)
	}
	dsn := fmt.Sprintf("postgres://bench@%v/postgres?sslmode=disable", addr)
	return fmt.Appendf(nil, "storage { streams { driver: postgres, dsn: %q } }\n", dsn), err
}

// create makes the database's files.
func (d *database) create() (err error) {
	d.dir, err = os.MkdirTemp("", "trellis-bench-postgres-")
	if err == nil && os.Getuid() == 0 {
		err = os.Chown(d.dir, nobody, nobody)
	}
	if err != nil {
		return err
	}
	output, err := d.command("initdb", "-D", d.dir, "-U", "bench", "-A", "trust", "--no-sync", "--locale=C").
		CombinedOutput()
	if err != nil {
		return fmt.Errorf("initdb: %w: %s", err, output)
	}
	return nil
}

func (d *database) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(filepath.Join(d.programs, name), args...)
	c.Dir = d.dir
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	if os.Getuid() == 0 {
		c.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return c
}

// stop ends the database and removes its files.
func (d *database) stop() (err error) {
	d.cancel()
	if d.process != nil {
		err = errors.Join(d.process.Process.Signal(syscall.SIGQUIT), d.process.Wait())
	}
	return errors.Join(err, os.RemoveAll(d.dir))
}
