package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// A footprintRow compares a figure of a build of Trellis with that of a reference.
type footprintRow struct {
	name       string
	floor, aim float64
	// pair returns the reference and the build.
	pair    func(s *footprintSuite, ctx context.Context) ([2]program, error)
	measure func(s *footprintSuite, ctx context.Context, p program) (float64, error)
}

// A footprintSuite holds what all rows share.
type footprintSuite struct {
	options options
	dir     string
	built   map[string]program // by file name
}

// footprintRows returns those that were asked for. The rows of CPU need -baseline.
func (o options) footprintRows() []footprintRow {
	type suite = footprintSuite
	rows := []footprintRow{
		{"core: size, MB", 1.9, 1.5, (*suite).core, (*suite).size},
		{"core: idle private memory, MiB", 1.8, 1.2, (*suite).core, (*suite).idleMemory},
		{"clustered JetStream: size, MB", 2.8, 2, (*suite).clustered, (*suite).size},
		{"clustered JetStream: private memory, MiB", 2, 1.4, (*suite).clustered, (*suite).clusterMemory},
	}
	for _, sc := range scenarios() {
		if o.baseline != "" && (sc.name == "1:1 128 B" || sc.name == "stream: async, 16 x 128 B") {
			cpu := func(s *suite, ctx context.Context, p program) (float64, error) {
				got, err := measure(ctx, sc, rawSockets{}, p, s.dir, o.timing)
				return got.cpu, err
			}
			rows = append(rows, footprintRow{sc.name + ": CPU, µs", 1.1, 1, (*suite).full, cpu})
		}
	}
	if o.baseline != "" {
		rows = append(rows, footprintRow{"idle, with a console: CPU, µs/s", 1.1, 1, (*suite).full, (*suite).idleCPU})
		rows = append(rows, footprintRow{"doctor, in a crowd: CPU, ms", 1.5, 1, (*suite).full, (*suite).doctorCPU})
	}
	return slices.DeleteFunc(rows, func(r footprintRow) bool {
		return !o.run.MatchString(r.name) || o.skip.MatchString(r.name)
	})
}

// benchFootprint runs the footprint suite.
func benchFootprint(ctx context.Context, o options, dir string, out, log io.Writer) (failed error) {
	defer rawSockets{}.settle()()
	s := &footprintSuite{options: o, dir: dir, built: make(map[string]program)}
	cells := [][]string{{"row", "reference", "trellis", "ratio", "floor", "aim", "missed"}}
	for _, row := range o.footprintRows() {
		figures, err := s.compare(ctx, row, log)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		ratio := median(ratios(figures[0], figures[1]))
		cells = append(cells, []string{
			row.name, formatDigits(median(figures[0])), formatDigits(median(figures[1])), formatDigits(ratio),
			formatLimit(row.floor), formatLimit(row.aim), missedLimit(ratio, row.floor, row.aim),
		})
	}
	r := report{out: out, markdown: o.markdown}
	r.facts(nil, fmt.Sprintf("%d rounds; the reference is nats-server, and for CPU the baseline", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

// compare returns a row's figures by round, first of the reference and then of the build.
func (s *footprintSuite) compare(ctx context.Context, row footprintRow, log io.Writer) (all [2][]float64, _ error) {
	pair, err := row.pair(s, ctx)
	if err != nil {
		return all, err
	}
	for range s.options.rounds {
		for i, p := range pair {
			figure, err := row.measure(s, ctx, p)
			if err != nil {
				return all, err
			}
			all[i] = append(all[i], figure)
			fmt.Fprintf(log, "%s, %s: %s\n", row.name, p.title(), formatDigits(figure))
		}
	}
	return all, nil
}

func (*footprintSuite) size(_ context.Context, p program) (float64, error) {
	info, err := os.Stat(p.path)
	if err != nil {
		return 0, err
	}
	return float64(info.Size()) / 1e6, nil
}

// idleMemory returns the private memory of a server without accounts, which has served one client.
func (s *footprintSuite) idleMemory(ctx context.Context, p program) (float64, error) {
	p.open = true
	d, err := deploy(ctx, nil, 1, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer d.stop()
	return s.memoryPerServer(ctx, d)
}

// idleCPU returns the microseconds of CPU that a server with JetStream and a monitoring port uses in a second. -time
// should cover several of the console's samples, which are 10 seconds apart, and of doctor's, a minute apart.
func (s *footprintSuite) idleCPU(ctx context.Context, p program) (float64, error) {
	p.monitor = true
	p.streams = new(keeping)
	d, err := deploy(ctx, nil, 1, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer d.stop()
	var used [2]time.Duration
	for i, wait := range []time.Duration{s.options.timing.warmup, s.options.timing.window} {
		if err := pause(ctx, wait); err != nil {
			return 0, err
		}
		used[i], err = d.cpuTime()
		if err != nil {
			return 0, err
		}
	}
	return float64((used[1] - used[0]).Microseconds()) / s.options.timing.window.Seconds(), nil
}

// clusterMemory returns the mean private memory of three healthy servers without streams.
func (s *footprintSuite) clusterMemory(ctx context.Context, p program) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()
	site, err := openClusterSite(ctx, trial{}, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer site.close()
	return s.memoryPerServer(ctx, site.cluster)
}

// memoryPerServer returns MiB after a pause of -time.
func (s *footprintSuite) memoryPerServer(ctx context.Context, d *deployment) (float64, error) {
	if err := pause(ctx, s.options.timing.window); err != nil {
		return 0, err
	}
	_, private, err := d.residentMemory()
	return private / (1 << 20) / float64(len(d.servers)), err
}

// core returns nats-server and trellis-core.
func (s *footprintSuite) core(ctx context.Context) ([2]program, error) {
	return s.besideNats(ctx, "trellis-core", func(source, path string) error {
		return buildStripped(ctx, source, "./cmd/trellis-core", path)
	})
}

// clustered returns nats-server and what `trellis build` makes for clustered JetStream on files.
func (s *footprintSuite) clustered(ctx context.Context) ([2]program, error) {
	pair, err := s.besideNats(ctx, "trellis-clustered", func(source, path string) error {
		trellis, err := s.trellis(ctx)
		if err != nil {
			return err
		}
		text := fmt.Appendf(nil, "server_name: s0\njetstream { store_dir: %q }\n"+
			"cluster { name: bench, port: 6222, routes: [\"nats://127.0.0.1:6223\"] }\n", path+".store")
		if err := os.WriteFile(path+".conf", text, 0o600); err != nil {
			return err
		}
		return runBuild(ctx, trellis.path, "build", "--source", source, "-c", path+".conf", "-o", path)
	})
	pair[1].needsCluster = true // without the module deployments, it asks a peer whether the cluster has any
	return pair, err
}

// full returns the baseline and the full program.
func (s *footprintSuite) full(ctx context.Context) ([2]program, error) {
	trellis, err := s.trellis(ctx)
	if err != nil {
		return [2]program{}, err
	}
	both, err := s.options.withBaseline(trellis)
	if err != nil {
		return [2]program{}, err
	}
	return [2]program(both), nil
}

func (s *footprintSuite) trellis(ctx context.Context) (program, error) {
	if s.options.trellis != "" {
		return existing(trellisName, s.options.trellis)
	}
	return s.once(ctx, trellisName, trellisName, func(source, path string) error {
		return buildStripped(ctx, source, "./cmd/trellis", path)
	})
}

// besideNats returns nats-server and a build of Trellis.
func (s *footprintSuite) besideNats(
	ctx context.Context, file string, build func(source, path string) error,
) (pair [2]program, err error) {
	if s.options.nats != "" {
		pair[0], err = existing(natsName, s.options.nats)
	} else {
		pair[0], err = s.once(ctx, natsName, natsName, func(_, path string) error {
			return buildStripped(ctx, ".", natsPackage, path)
		})
	}
	if err == nil {
		pair[1], err = s.once(ctx, trellisName, file, build)
	}
	return pair, err
}

// once returns the program in a file, and builds it at the first call.
func (s *footprintSuite) once(
	ctx context.Context, name, file string, build func(source, path string) error,
) (program, error) {
	if p, done := s.built[file]; done {
		return p, nil
	}
	source, err := trellisSource(ctx)
	if err != nil {
		return program{}, err
	}
	p := program{name: name, path: filepath.Join(s.dir, file)}
	if err := build(source, p.path); err != nil {
		return program{}, err
	}
	s.built[file] = p
	return p, nil
}

// buildStripped builds a package as for a release.
func buildStripped(ctx context.Context, folder, pkg, path string) error {
	return runBuild(ctx, "go", "build", "-C", folder, "-trimpath", "-ldflags=-s -w", "-o", path, pkg)
}

func runBuild(ctx context.Context, tool string, args ...string) error {
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd, err, out)
	}
	return nil
}
