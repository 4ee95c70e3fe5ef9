package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"
)

const (
	fullTenants = 10_000 // at full size
	// tenantSettling is the pause before memory is read, in multiples of -time.
	tenantSettling = 5
	// tenantPatience is the longest wait for memory to be given back, in multiples of -time. By default it includes
	// the collection that the Go runtime starts after two minutes.
	tenantPatience = 200
	// keptShare is the aim for the share of the tenants' memory that stays after they have left.
	keptShare = 0.1
)

// A tenantSuite holds what all rows share.
type tenantSuite struct {
	program program
	tenants int
	rounds  int
	window  time.Duration
	service string // the URL that decides on logins
	dir     string
	log     io.Writer
}

// A tenantFigure is a measurement beside its reference.
type tenantFigure struct{ measured, reference, ratio float64 }

func beside(measured, reference float64) tenantFigure {
	return tenantFigure{measured, reference, measured / reference}
}

// A tenantRow compares the tenants of a template with a reference.
type tenantRow struct {
	name, unit string
	bound      float64 // of the ratio
	kind       string  // of the bound: "floor" or "aim"
	measure    func(tenantSuite, context.Context) (tenantFigure, error)
}

// tenantRows returns those that were asked for.
func (o options) tenantRows() []tenantRow {
	return slices.DeleteFunc([]tenantRow{
		{"first login, against a tenth of the tenants", "ms of CPU", 2, "floor", tenantSuite.firstLogin},
		{"memory, against configured accounts with connections", "MiB", 1, "aim", tenantSuite.againstConnected},
		{"memory, against configured accounts without", "MiB", 1, "aim", tenantSuite.againstIdle},
		{"memory kept after leaving, against that taken", "MiB", keptShare, "aim", tenantSuite.keptAfterLeaving},
		{"start with unchanged declarations, against a tenth", "ms of CPU", 12, "aim", tenantSuite.declaredStart},
		{"reload with unchanged declarations, against a tenth", "ms of CPU", 12, "aim", tenantSuite.declaredReload},
		{"peak in turns at the operator's script, against 256 MB", "MiB", 1, "floor", tenantSuite.peakInTurns},
		{"start with deployments, against a tenth", "ms of CPU", 13, "floor", tenantSuite.deployedStart},
		{"new subject beside deployments, against none", "µs of CPU", 3, "floor", tenantSuite.newSubject},
	}, func(r tenantRow) bool { return !o.run.MatchString(r.name) || o.skip.MatchString(r.name) })
}

// excludesTenants reports whether a flag is set that the tenant suite would ignore.
func (o options) excludesTenants() bool {
	otherSuites := []bool{
		o.scale, o.cluster, o.consumers, o.transform, o.deploy, o.memory, o.console, o.index, o.tiered, o.soak > 0,
	}
	return slices.Contains(otherSuites, true) || o.futex || o.open || o.storage != "" || o.postgres != ""
}

// benchTenants runs the tenant suite.
func benchTenants(ctx context.Context, o options, p program, dir string, out, log io.Writer) (failed error) {
	service := httptest.NewServer(http.HandlerFunc(serveTenant))
	defer service.Close()
	suite := tenantSuite{
		program: p, tenants: max(int(fullTenants*o.size), minSize), rounds: o.rounds, window: o.timing.window,
		service: service.URL, dir: dir, log: log,
	}
	cells := [][]string{{"row", "unit", "measured", "reference", "ratio", "bound", "missed"}}
	for _, row := range o.tenantRows() {
		f, err := row.measure(suite, ctx)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		var missed string
		if f.ratio > row.bound {
			missed = row.kind
		}
		cells = append(cells, []string{row.name, row.unit, formatDigits(f.measured), formatDigits(f.reference),
			formatDigits(f.ratio), fmt.Sprint(row.kind, " ", row.bound), missed})
	}
	r := report{out: out, markdown: o.markdown}
	r.facts([]program{p}, fmt.Sprintf("%d tenants; CPU is the median of %d rounds", suite.tenants, o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

func (s tenantSuite) firstLogin(ctx context.Context) (tenantFigure, error) {
	var small, large []float64
	for round := range s.rounds {
		for _, size := range []struct {
			tenants int
			costs   *[]float64
		}{{s.tenants / 10, &small}, {s.tenants, &large}} {
			cost, err := s.loginBeside(ctx, size.tenants)
			if err != nil {
				return tenantFigure{}, err
			}
			*size.costs = append(*size.costs, cost)
		}
		fmt.Fprintf(s.log, "first login: %s and %s ms\n", formatDigits(small[round]), formatDigits(large[round]))
	}
	return tenantFigure{median(large), median(small), median(ratios(small, large))}, nil
}

// loginBeside returns the milliseconds of CPU for a first login on a new server that has this many tenants.
func (s tenantSuite) loginBeside(ctx context.Context, tenants int) (float64, error) {
	t, err := s.openSite(ctx, s.templated())
	if err != nil {
		return 0, err
	}
	defer t.close()
	if err := t.fill(tenants); err != nil {
		return 0, err
	}
	cost, err := repeated("first login", func(*site, int) error { return t.logIn() }).measure(&t.site)
	return cost.value, err
}

func (s tenantSuite) againstConnected(ctx context.Context) (tenantFigure, error) {
	return s.againstConfigured(ctx, s.tenants)
}

func (s tenantSuite) againstIdle(ctx context.Context) (tenantFigure, error) {
	return s.againstConfigured(ctx, 1) // which checks the imports
}

// againstConfigured compares connected tenants with as many configured accounts, of which some are connected.
func (s tenantSuite) againstConfigured(ctx context.Context, connected int) (tenantFigure, error) {
	reference, err := s.memoryOfNew(ctx, s.configured(), connected)
	if err != nil {
		return tenantFigure{}, err
	}
	measured, err := s.memoryOfNew(ctx, s.templated(), s.tenants)
	fmt.Fprintf(s.log, "memory: %s MiB with the template, %s MiB configured with %d connections\n",
		formatDigits(measured), formatDigits(reference), connected)
	return beside(measured, reference), err
}

func (s tenantSuite) memoryOfNew(ctx context.Context, accounts string, connected int) (float64, error) {
	t, err := s.openSite(ctx, accounts)
	if err != nil {
		return 0, err
	}
	defer t.close()
	return t.memoryWith(connected)
}

// memoryWith returns the MiB of private memory once this many tenants have been connected for a while.
func (t *tenantSite) memoryWith(connected int) (float64, error) {
	if err := t.fill(connected); err != nil {
		return 0, err
	}
	if err := pause(t.ctx, tenantSettling*t.window); err != nil {
		return 0, err
	}
	return t.privateMemory()
}

// keptAfterLeaving counts both figures from the memory of the server with its first tenant.
func (s tenantSuite) keptAfterLeaving(ctx context.Context) (tenantFigure, error) {
	t, err := s.openSite(ctx, s.templated())
	if err != nil {
		return tenantFigure{}, err
	}
	defer t.close()
	base, err := t.memoryWith(1)
	if err != nil {
		return tenantFigure{}, err
	}
	full, err := t.memoryWith(s.tenants)
	if err != nil {
		return tenantFigure{}, err
	}
	t.disconnect()
	for waited := 1; ; waited++ {
		if err := pause(ctx, s.window); err != nil {
			return tenantFigure{}, err
		}
		now, err := t.privateMemory()
		if err != nil {
			return tenantFigure{}, err
		}
		kept := beside(now-base, full-base)
		if kept.ratio <= keptShare || waited == tenantPatience {
			fmt.Fprintf(s.log, "memory: %s MiB with one tenant, %s with all, and %s at %v after they have left\n",
				formatDigits(base), formatDigits(full), formatDigits(now), time.Duration(waited)*s.window)
			return kept, nil
		}
	}
}
