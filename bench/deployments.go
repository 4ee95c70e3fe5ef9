package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
)

// stampModule adds a header to each message, so that no result is cached.
const stampModule = "../wasm/testdata/stamp.wasm"

// deploymentsBlock lets the account of the load deploy, with a CPU quota that never slows it.
const deploymentsBlock = "deployments { accounts: [MAPPER], max_cpu: 100000 }\n"

// A deployRow compares a deployment with what it cannot avoid. Each round gives one figure of either.
type deployRow struct {
	name, unit string
	floor      float64 // the highest ratio, or 0 for none
	measure    func(s deploySuite, ctx context.Context) (reference, deployed float64, err error)
}

// deployRows returns those that were asked for.
func (o options) deployRows() []deployRow {
	costBy := func(user, password string) func(deploySuite, context.Context) (float64, float64, error) {
		return func(s deploySuite, ctx context.Context) (float64, float64, error) { return s.cost(ctx, user, password) }
	}
	rolloutAgainst := func(reference compiler) func(deploySuite, context.Context) (float64, float64, error) {
		return func(s deploySuite, ctx context.Context) (float64, float64, error) { return s.rollout(ctx, reference) }
	}
	return slices.DeleteFunc([]deployRow{
		{"operator's transform, against a configured one", "CPU µs per message", 1.05, costBy("admin", "admin")},
		{"tenant's transform, against a configured one", "CPU µs per message", 1.05, costBy(mapperUser, benchPassword)},
		{"1 MB to three servers, against compiling it", "ms", 10, rolloutAgainst(deploySuite.compileInServer)},
		{"1 MB to three servers, against wazero alone", "ms", 0, rolloutAgainst(deploySuite.compileInWazero)},
		{"another account beside a slow script, against a flood", "p99 µs", 3, deploySuite.besideScript},
		{"another account beside costly filters, against a flood", "p99 µs", 3, deploySuite.besideFilters},
	}, func(r deployRow) bool { return !o.run.MatchString(r.name) || o.skip.MatchString(r.name) })
}

// benchDeployments runs the deployment suite.
func benchDeployments(ctx context.Context, o options, p program, dir string, out, log io.Writer) (failed error) {
	suite := deploySuite{program: p, timing: o.timing, size: o.size, dir: dir}
	cells := [][]string{{"row", "unit", "reference", "deployed", "ratio", "floor", "missed"}}
	for _, row := range o.deployRows() {
		reference, deployed, err := row.repeat(ctx, suite, o.rounds, log)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		ratio := median(ratios(reference, deployed))
		var floor, missed string
		if row.floor > 0 {
			floor = fmt.Sprint(row.floor)
		}
		if row.floor > 0 && ratio > row.floor {
			missed = "floor"
		}
		cells = append(cells, []string{row.name, row.unit, formatDigits(median(reference)),
			formatDigits(median(deployed)), formatDigits(ratio), floor, missed})
	}
	r := report{out: out, markdown: o.markdown}
	r.facts([]program{p}, fmt.Sprintf("medians of %d rounds, new servers for each measurement", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

func (r deployRow) repeat(
	ctx context.Context, suite deploySuite, rounds int, log io.Writer,
) (reference, deployed []float64, err error) {
	for range rounds {
		a, b, err := r.measure(suite, ctx)
		if err != nil {
			return nil, nil, err
		}
		reference = append(reference, a)
		deployed = append(deployed, b)
		fmt.Fprintf(log, "%s: %s and %s %s\n", r.name, formatDigits(a), formatDigits(b), r.unit)
	}
	return reference, deployed, nil
}

// A deploySuite holds what all rows share.
type deploySuite struct {
	program program
	timing  timing
	size    float64
	dir     string
}

// stampArguments are those of "trellis plugin deploy" for a stamp module.
func stampArguments(module string) []string {
	return []string{"--on", "publish", "--config", `{"version": 1}`, "bench", module}
}

// command runs "trellis plugin deploy" for the transformed subject.
func (s deploySuite) command(ctx context.Context, addr address, user, password string, arguments ...string) error {
	common := []string{
		"plugin", "deploy", "--server", addr.String(), "--user", user, "--password", password,
		"--subjects", transformed,
	}
	output, err := exec.CommandContext(ctx, s.program.path, append(common, arguments...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("plugin deploy: %w: %s", err, strings.TrimSpace(string(output)))
	}
	return nil
}

// cost returns the CPU time per message of one transform: configured, and deployed by the user.
func (s deploySuite) cost(ctx context.Context, user, password string) (configured, deployed float64, err error) {
	flood := transformedFlood(transformed)
	inFile := scenario{streams: durable, start: flood, changed: byModule("wasm/testdata/stamp.wasm", "version: 1")}
	a, err := measure(ctx, inFile, rawSockets{}, s.program, s.dir, s.timing)
	if err != nil {
		return 0, 0, err
	}
	byCommand := scenario{streams: durable, start: func(l *load, g generator) error {
		if err := s.command(ctx, l.addr, user, password, stampArguments(stampModule)...); err != nil {
			return err
		}
		return flood(l, g)
	}}
	p := s.program
	p.more = []byte(deploymentsBlock)
	b, err := measure(ctx, byCommand, rawSockets{}, p, s.dir, s.timing)
	return a.cpu, b.cpu, err
}

// rollout returns the milliseconds to compile a module once, and for the command that deploys it to three servers.
func (s deploySuite) rollout(ctx context.Context, reference compiler) (compiling, deploying float64, err error) {
	path := filepath.Join(s.dir, "large.wasm")
	if err := writeGrownModule(path, int(s.size*1e6)); err != nil {
		return 0, 0, err
	}
	compileTime, err := reference(s, ctx, path)
	if err != nil {
		return 0, 0, err
	}

	p := s.program
	p.streams = durable.of(p.name)
	p.more = []byte(deploymentsBlock)
	p.ownCache = true
	p.needsCluster = true
	d, err := deploy(ctx, cluster(replicas), replicas, p, s.dir)
	if err != nil {
		return 0, 0, err
	}
	defer d.stop()
	err = s.awaitCommand(ctx, d.servers[0].addr, "admin", "admin", stampArguments(stampModule)...)
	if err != nil {
		return 0, 0, fmt.Errorf("%w\n%s", err, d.logTail())
	}
	began := time.Now() // the measured command is an upgrade
	err = s.command(ctx, d.servers[0].addr, "admin", "admin", stampArguments(path)...)
	return compileTime.Seconds() * 1000, time.Since(began).Seconds() * 1000, err
}

// awaitCommand deploys as soon as a new cluster accepts that.
func (s deploySuite) awaitCommand(ctx context.Context, addr address, user, password string, arguments ...string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := s.command(ctx, addr, user, password, arguments...)
		if err == nil || pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// A compiler returns how long it takes to compile the module in a file.
type compiler func(s deploySuite, ctx context.Context, path string) (time.Duration, error)

// compileInServer returns how much later a server is ready with the module in its configuration than without it.
func (s deploySuite) compileInServer(ctx context.Context, path string) (time.Duration, error) {
	without, err := s.timeStart(ctx, "")
	if err != nil {
		return 0, err
	}
	const block = "transforms: [{ name: bench, on: publish, subjects: %q, wasm: %q, config: { version: 1 } }]\n"
	with, err := s.timeStart(ctx, fmt.Sprintf(block, transformed, path))
	return with - without, err
}

func (s deploySuite) timeStart(ctx context.Context, configuration string) (time.Duration, error) {
	p := s.program
	p.more = []byte(configuration)
	p.ownCache = true
	p.startTimeout = time.Minute
	began := time.Now()
	started, err := startServer(ctx, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer started.stop()
	return time.Since(began), nil
}

// compileInWazero compiles the module once on all cores, without fuel metering.
func (deploySuite) compileInWazero(ctx context.Context, path string) (time.Duration, error) {
	module, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	engine := wazero.NewRuntimeWithConfig(ctx, wazero.NewRuntimeConfig().WithDebugInfoEnabled(false))
	defer engine.Close(ctx)
	began := time.Now()
	_, err = engine.CompileModule(experimental.WithCompilationWorkers(ctx, runtime.GOMAXPROCS(0)), module)
	return time.Since(began), err
}
