package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

const (
	// declaredShare is how many tenants of the suite's size there are for each declared stream.
	declaredShare = 10
	// declaredLogInterval is the time between two looks at the server's log.
	declaredLogInterval = 5 * time.Millisecond
)

// declaredStreams returns the configuration of a server that declares so many streams.
func declaredStreams(count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "{ account: SHOP, name: S%d, max_age: \"1h\" }\n", i)
	}
	return "accounts {\n" + shopAccount + "}\nmodules { declare { streams: [\n" + text.String() + "] } }\n"
}

// declaredStart compares the starts of servers whose declared streams all exist.
func (s tenantSuite) declaredStart(ctx context.Context) (tenantFigure, error) {
	return s.againstFewerDeclared(ctx, func(t *tenantSite) error {
		t.server.end(syscall.SIGTERM)
		return t.server.spawn(ctx)
	}, "Server is ready")
}

// declaredReload compares reloads of an unchanged file.
func (s tenantSuite) declaredReload(ctx context.Context) (tenantFigure, error) {
	return s.againstFewerDeclared(ctx, func(t *tenantSite) error {
		return syscall.Kill(t.server.pid, syscall.SIGHUP)
	}, "Reloaded server configuration")
}

// againstFewerDeclared compares the CPU time from an action until a line of the log, with all declarations and with a
// tenth of them.
func (s tenantSuite) againstFewerDeclared(
	ctx context.Context, act func(*tenantSite) error, done string,
) (tenantFigure, error) {
	count := max(s.tenants/declaredShare, 10)
	var small, large []float64
	for range s.rounds {
		for streams, costs := range map[int]*[]float64{count / 10: &small, count: &large} {
			cost, err := s.costWithDeclared(ctx, streams, act, done)
			if err != nil {
				return tenantFigure{}, err
			}
			*costs = append(*costs, cost)
		}
	}
	return tenantFigure{median(large), median(small), median(ratios(small, large))}, nil
}

func (s tenantSuite) costWithDeclared(
	ctx context.Context, streams int, act func(*tenantSite) error, done string,
) (float64, error) {
	t, err := s.openSite(ctx, declaredStreams(streams))
	if err != nil {
		return 0, err
	}
	defer t.close()
	const created = "Created a declared object"
	if _, err := t.awaitLogged(created, streams); err != nil {
		return 0, err
	}
	pid := t.server.pid
	before, err := cpuTime(pid)
	if err == nil {
		err = act(t)
	}
	if err != nil {
		return 0, err
	}
	writes := streams
	if t.server.pid != pid { // it has a new clock and a new log
		before = 0
		writes = 0
	}
	log, err := t.awaitLogged(done, 1)
	if err != nil {
		return 0, err
	}
	if got := strings.Count(log, " a declared object"); got != writes {
		return 0, fmt.Errorf("unchanged declarations have caused %d writes", got-writes)
	}
	after, err := cpuTime(t.server.pid)
	return (after - before).Seconds() * 1000, err
}

// awaitLogged returns the server's log once it has a text so many times.
func (t *tenantSite) awaitLogged(text string, times int) (string, error) {
	ctx, cancel := context.WithTimeout(t.ctx, scaleTimeout)
	defer cancel()
	for {
		log, err := os.ReadFile(t.server.log)
		if err != nil || strings.Count(string(log), text) >= times {
			return string(log), err
		}
		if err := pause(ctx, declaredLogInterval); err != nil {
			return "", fmt.Errorf("the log lacks %q: %w\n%s", text, err, t.server.logTail())
		}
	}
}
