package rowstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

// Host is one of the database servers that a connection string lists.
type Host struct {
	Name      string // its address
	Database  string // where the tables are on that host
	Connector driver.Connector
	// These matter only if there are several hosts.
	Probe   driver.Connector // like Connector, but it also connects to a standby
	Timeout time.Duration    // of a connection, and of the host's part in a survey
}

// Target is what a connection string leads to.
type Target struct {
	Hosts       []Host // at least one
	HasPassword bool
}

// Parse parses a connection string, and reads the files that it names. It connects to nothing. Its errors do not show
// the password.
type Parse func(dsn string) (Target, error)

// location lists the hosts and their databases, in an order that does not depend on the connection string.
func (t Target) location() (names []string) {
	for _, host := range t.Hosts {
		names = append(names, host.Name+" "+host.Database)
	}
	slices.Sort(names)
	return names
}

// hostList makes the connections of one connection string. All of them go to one host, which a survey has chosen.
type hostList struct {
	store  *Store
	file   string // dsn_file, or ""
	first  parsed
	latest atomic.Pointer[string] // the connection string of the latest target
	target *reread.Source[Target]

	surveying wait.Mutex
	chosen    atomic.Pointer[string] // the name of a host, or nil
}

// parsed is a connection string with its target.
type parsed struct {
	dsn string
	Target
}

func newHostList(s *Store, settings *option.Settings, parse Parse) (*hostList, error) {
	l := &hostList{store: s, file: DSNFile.Get(settings)}
	var err error
	l.target, err = reread.Open(func() (Target, error) { return l.read(settings, parse) })
	if err != nil {
		return nil, err
	}
	return l, nil
}

// read reads the connection string and its files. After the first call, only the credentials may change.
func (l *hostList) read(settings *option.Settings, parse Parse) (Target, error) {
	dsn, err := ConnectionString(settings)
	if err != nil {
		return Target{}, err
	}
	target, err := parse(dsn)
	if err != nil {
		return Target{}, err
	}
	if l.latest.Load() == nil {
		l.first = parsed{dsn, target}
	}
	switch {
	case l.isPrefix(dsn):
		return Target{}, errors.New("dsn_file has only the beginning of its earlier text: if that is intended, reload")
	case !slices.Equal(target.location(), l.first.location()): // only a reload checks that it has the store
		return Target{}, errors.New("dsn_file names another host or database now, which needs a reload")
	case l.first.HasPassword && !target.HasPassword:
		return Target{}, errors.New("the password is missing now: its file may be incomplete")
	}
	l.latest.Store(&dsn)
	return target, nil
}

// isPrefix reports whether a connection string is the latest one without its end.
func (l *hostList) isPrefix(dsn string) bool {
	latest := l.latest.Load()
	return latest != nil && dsn != *latest && strings.HasPrefix(*latest, dsn)
}

// connect makes a connection, with the credentials as they are now.
func (l *hostList) connect(ctx context.Context) (conn driver.Conn, err error) {
	err = l.target.Use(func(target Target) (err error) {
		if len(target.Hosts) == 1 {
			conn, err = target.Hosts[0].Connector.Connect(ctx)
		} else {
			conn, err = l.connectToChosen(ctx, target.Hosts)
		}
		return err
	})
	return conn, err
}

func (l *hostList) connectToChosen(ctx context.Context, hosts []Host) (driver.Conn, error) {
	if chosen := l.chosen.Load(); chosen != nil {
		conn, err := hostNamed(hosts, *chosen).connect(ctx)
		if err == nil || ctx.Err() != nil {
			return conn, err
		}
		l.chosen.CompareAndSwap(chosen, nil)
	}
	candidates, failures := l.choose(ctx, hosts)
	for _, host := range candidates {
		conn, err := host.connect(ctx)
		if err == nil {
			return conn, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

// choose returns the host with the store's latest data. If no host takes writes, it returns the standbys, and the
// errors of the other hosts.
func (l *hostList) choose(ctx context.Context, hosts []Host) ([]Host, error) {
	locked := l.surveying.LockContext(ctx)
	if !locked {
		return nil, fmt.Errorf("asking the listed hosts: %w", ctx.Err())
	}
	defer l.surveying.Unlock()
	if chosen := l.chosen.Load(); chosen != nil { // by another connection, meanwhile
		return []Host{hostNamed(hosts, *chosen)}, nil
	}
	found := l.store.survey(ctx, hosts)
	best := found.best()
	if best == nil {
		return found.answering(), found.failures()
	}
	if err := found.check(ctx, best); err != nil {
		return nil, err
	}
	l.chosen.Store(&best.Name)
	return []Host{best.Host}, nil
}

// hostNamed returns a host of the list. The names in a hostList never change.
func hostNamed(hosts []Host, name string) Host {
	return hosts[slices.IndexFunc(hosts, func(h Host) bool { return h.Name == name })]
}

func (h Host) connect(ctx context.Context) (driver.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	return h.Connector.Connect(ctx)
}

// connector is the driver.Connector of a hostList that a reload can replace.
type connector struct{ atomic.Pointer[hostList] }

func connectorOf(l *hostList) *connector {
	c := new(connector)
	c.Store(l)
	return c
}

// Connect implements [driver.Connector].
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	return c.Load().connectRepeatedly(ctx)
}

// Driver implements [driver.Connector]. Only sql.DB.Driver calls it, which the store does not use.
func (c *connector) Driver() driver.Driver { return nil }
