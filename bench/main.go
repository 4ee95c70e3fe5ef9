package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options are the command line.
type options struct {
	rounds    int
	timing    timing
	run       *regexp.Regexp
	skip      *regexp.Regexp
	generator string
	server    string
	trellis   string
	nats      string
	mosquitto string // binary to compare with instead of nats-server
	storage   string
	postgres  string // directory of PostgreSQL's programs
	baseline  string // binary of the Trellis build to compare with
	disable   string // fast paths that the baseline runs without
	open      bool
	markdown  bool
	futex     bool
	list      bool
	scale     bool
	streaming bool
	cluster   bool
	consumers bool
	deploy    bool
	memory    bool
	tenants   bool
	authorize bool
	footprint bool
	console   bool
	migrate   bool
	stock     bool
	burst     bool
	size      float64       // of the scale or cluster suite, as a fraction of the full size
	transform bool          // run the transform suite
	compiled  string        // binary of compiled/main.go
	index     bool          // run the index suite
	keep      string        // directory in which that suite keeps its stores
	tiered    bool          // run the tiered suite
	soak      time.Duration // of the soak; 0 for none
	tenth     bool          // the cluster suite also runs at a tenth of the size
}

func main() {
	o, err := parseOptions(os.Args[1:], os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return
	case err != nil:
		os.Exit(2)
	}
	// Servers are bound to this context, so that an interrupt ends them too.
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = bench(ctx, o, os.Stdout, os.Stderr)
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// parseOptions reads the command line; what is wrong with it is on the writer
// already when it returns.
func parseOptions(args []string, errs io.Writer) (options, error) {
	o := options{run: regexp.MustCompile(""), skip: regexp.MustCompile("^$")}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(errs)
	flags.IntVar(&o.rounds, "rounds", 7, "measure each server this often, in turn; by default once with -cluster or -burst")
	flags.DurationVar(&o.timing.window, "time", time.Second, "measure for this long; some scenarios take longer")
	flags.DurationVar(&o.timing.warmup, "warmup", 500*time.Millisecond, "load each server for this long before measuring")
	flags.TextVar(o.run, "run", o.run, "run the scenarios whose name matches this regular expression")
	flags.TextVar(o.skip, "skip", o.skip, "leave out the scenarios whose name matches this regular expression")
	flags.StringVar(&o.generator, "gen", "raw", "load generator: raw, nats.go or both")
	flags.StringVar(&o.server, "server", "both", "server to measure: trellis, nats or both")
	flags.StringVar(&o.trellis, "trellis", "", "binary of trellis, instead of building it")
	flags.StringVar(&o.nats, "nats", "", "binary of nats-server, instead of building it")
	flags.StringVar(&o.mosquitto, "mosquitto", "",
		"run the MQTT scenarios beside this binary of mosquitto instead of nats-server; implies -open")
	flags.StringVar(&o.storage, "store", "", "compare trellis that keeps streams in this, "+strings.Join(storageNames(), " or ")+", with trellis that has its own files, instead of with nats-server")
	flags.StringVar(&o.postgres, "postgres", "", "run the PostgreSQL scenarios, with the programs in this directory")
	flags.StringVar(&o.baseline, "baseline", "", "compare with this binary of trellis instead of with nats-server")
	flags.StringVar(&o.disable, "disable", "",
		"compare with trellis without these fast paths (comma-separated names, or all) instead of with nats-server")
	flags.BoolVar(&o.open, "open", false, "start the servers without accounts, users and permissions")
	flags.BoolVar(&o.markdown, "markdown", false, "print Markdown")
	flags.BoolVar(&o.futex, "futex", false, "count futex calls per request instead, with perf or strace")
	flags.BoolVar(&o.scale, "scale", false, "run the scale suite: operations and disk use at sizes N and 10 N")
	flags.BoolVar(&o.streaming, "streaming", false, "compare with nats-streaming-server, whose binary -nats then names")
	flags.BoolVar(&o.cluster, "cluster", false, "run the cluster suite: waiting, bytes written and idle cost")
	flags.BoolVar(&o.consumers, "consumers", false, "run the consumer suite: filters and order per key")
	flags.BoolVar(&o.transform, "transforms", false, "run the transform suite: CPU per message against compiled-in Go")
	flags.StringVar(&o.compiled, "compiled", "", "binary of compiled/main.go for -transforms, instead of building it")
	flags.BoolVar(&o.deploy, "deploy", false, "run the deployment suite: the cost and the time of plugin deploy")
	flags.BoolVar(&o.memory, "memory", false, "run the memory suite: what stays after churn, and the peak in a flood")
	flags.BoolVar(&o.authorize, "authorize", false, "run the authorization suite: decisions against static permissions")
	flags.BoolVar(&o.tenants, "tenants", false, "run the tenant suite: first logins and memory with a template")
	flags.BoolVar(&o.footprint, "footprint", false, "run the footprint suite: size and idle memory of small builds")
	flags.BoolVar(&o.migrate, "migrate", false, "run the migration suite: the rate and the pause of trellis migrate")
	flags.BoolVar(&o.stock, "stock", false, "run the stock suite: nats bench at equal durability, and a large upload")
	flags.BoolVar(&o.burst, "burst", false, "run the burst suite: which slow readers stay, and whom they slow down")
	flags.BoolVar(&o.console, "console", false, "run the console suite: the time of a page at two sizes")
	flags.Float64Var(&o.size, "size", 1, "multiply the sizes of a suite by this")
	flags.BoolVar(&o.index, "index", false, "run the index suite: memory and restart time with 10 and 100 M messages")
	flags.StringVar(&o.keep, "keep", "", "keep the stores of -index in this directory, and use them again")
	flags.BoolVar(&o.tiered, "tiered", false, "run the tiered suite: rates, disk use and requests with an object store")
	flags.BoolVar(&o.tenth, "tenth", true, "run the cluster suite at a tenth of the size too")
	flags.DurationVar(&o.soak, "soak", 0, "run a light mixed load on three servers for this long, and watch their use")
	flags.BoolVar(&o.list, "list", false, "list the scenarios instead of running them")
	if err := flags.Parse(args); err != nil {
		return options{}, err
	}
	o.open = o.open || o.mosquitto != ""
	if o.deploy || o.console || o.memory || o.tenants || o.authorize && !o.hasBaseline() {
		o.server = "trellis"
	}
	if (o.cluster || o.burst) && !isSet(flags, "rounds") {
		o.rounds = 1
	}
	if o.consumers || o.stock && o.postgres != "" && !o.hasBaseline() {
		o.server = "trellis"
	}
	if o.index || o.tiered || o.soak > 0 {
		o.server = "trellis"
	}
	err := o.check()
	if flags.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if err != nil {
		fmt.Fprintln(errs, "bench:", err)
	}
	return o, err
}

// isSet reports whether the command line has a flag.
func isSet(flags *flag.FlagSet, name string) (set bool) {
	flags.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

func (o options) check() error {
	switch {
	case o.rounds < 1:
		return errors.New("-rounds must be at least 1")
	case o.timing.window <= 0:
		return errors.New("-time must be positive")
	case !(o.size > 0 && o.size <= 100):
		return errors.New("-size must be above 0 and at most 100")
	case o.scale && o.futex:
		return errors.New("-scale and -futex cannot be used together")
	case o.streaming && (o.scale || o.futex || o.hasBaseline() || o.storage != "" || o.server != "both"):
		return errors.New("-streaming cannot be used with -scale, -futex, -baseline, -disable, -store or -server")
	case o.mosquitto != "" && (o.scale || o.futex || o.streaming || o.hasBaseline() || o.storage != "" ||
		o.server != "both"):
		return errors.New("-mosquitto cannot be used with -scale, -futex, -streaming, -baseline, -disable, -store or -server")
	case o.cluster && (o.scale || o.futex || o.streaming || o.mosquitto != ""):
		return errors.New("-cluster cannot be used with -scale, -futex, -streaming or -mosquitto")
	case o.consumers && (o.scale || o.futex || o.cluster || o.storage != ""):
		return errors.New("-consumers cannot be used with -scale, -futex, -cluster or -store")
	case o.transform && (o.scale || o.futex || o.streaming || o.cluster || o.consumers || o.open || o.storage != ""):
		return errors.New("-transforms cannot be used with another suite, -futex, -open, -mosquitto or -store")
	case o.deploy && (o.scale || o.futex || o.cluster || o.consumers || o.transform || o.open || o.storage != ""):
		return errors.New("-deploy cannot be used with another suite, -futex, -open or -store")
	case o.memory && (o.scale || o.futex || o.cluster || o.deploy || o.console || o.open || o.storage != ""):
		return errors.New("-memory cannot be used with another suite, -futex, -open or -store")
	case o.authorize && (o.tenants || o.stock || o.streaming || o.excludesTenants()):
		return errors.New("-authorize cannot be used with another suite, -futex, -open or -store")
	case o.tenants && o.excludesTenants():
		return errors.New("-tenants cannot be used with another suite, -futex, -open or -store")
	case o.index && (o.scale || o.futex || o.cluster || o.consumers || o.transform || o.deploy || o.storage != ""):
		return errors.New("-index cannot be used with another suite, -futex or -store")
	case o.migrate && (o.scale || o.futex || o.streaming || o.cluster || o.transform || o.server != "both"):
		return errors.New("-migrate cannot be used with another suite, -futex or -server")
	case o.tiered && (o.scale || o.futex || o.cluster || o.consumers || o.transform || o.deploy || o.index):
		return errors.New("-tiered cannot be used with another suite or -futex")
	case o.console && (o.scale || o.futex || o.cluster || o.consumers || o.transform || o.deploy || o.index):
		return errors.New("-console cannot be used with another suite or -futex")
	case o.footprint && (o.scale || o.futex || o.streaming || o.cluster || o.transform || o.server != "both" ||
		o.open || o.storage != "" || o.disable != ""):
		return errors.New("-footprint cannot be used with another suite, -futex, -server, -open, -store or -disable")
	case o.postgres != "" && (o.storage != "" || !o.hasBaseline() && o.server != "trellis"):
		return errors.New("-postgres needs -baseline, -disable or -server trellis, and cannot be used with -store")
	case o.stock && (o.scale || o.futex || o.streaming || o.cluster || o.transform || o.migrate || o.mosquitto != ""):
		return errors.New("-stock cannot be used with another suite, -futex or -mosquitto")
	case o.burst && o.excludesBurst():
		return errors.New("-burst cannot be used with another suite, -futex, -gen, -server, -open or -store")
	case o.soak < 0:
		return errors.New("-soak must not be negative")
	case o.timing.warmup < 0:
		return errors.New("-warmup must not be negative")
	case !slices.Contains([]string{"raw", "nats.go", "both"}, o.generator):
		return fmt.Errorf("-gen is raw, nats.go or both, not %q", o.generator)
	case !slices.Contains([]string{"trellis", "nats", "both"}, o.server):
		return fmt.Errorf("-server is trellis, nats or both, not %q", o.server)
	case o.hasBaseline() && (o.server != "both" || o.storage != ""):
		return errors.New("-baseline and -disable choose both servers, so -server and -store cannot be used with them")
	case o.storage != "" && o.server == "nats":
		return errors.New("-store is about trellis")
	case o.storage != "" && storages[o.storage] == nil:
		return fmt.Errorf("-store is %s, not %q", strings.Join(storageNames(), " or "), o.storage)
	}
	return nil
}

// generators returns those that were asked for.
func (o options) generators() []generator {
	switch o.generator {
	case "raw":
		return []generator{rawSockets{}}
	case "nats.go":
		return []generator{natsClient{}}
	default:
		return []generator{rawSockets{}, natsClient{}}
	}
}

// programs builds or finds the servers that were asked for; nats-server comes
// first, as the one that the other is compared with.
func (o options) programs(ctx context.Context, dir string) ([]program, error) {
	var all []program
	for _, s := range []struct {
		flag, name, path string
		build            func(context.Context, string) (program, error)
	}{
		{"nats", natsName, o.nats, buildNats},
		{"trellis", trellisName, o.trellis, buildTrellis},
	} {
		replaced := o.storage != "" || o.hasBaseline() || o.mosquitto != ""
		if o.server != s.flag && o.server != "both" || replaced && s.name == natsName {
			continue
		}
		var p program
		var err error
		if s.path != "" {
			p, err = existing(s.name, s.path)
		} else {
			p, err = s.build(ctx, dir)
		}
		if err != nil {
			return nil, err
		}
		p.open = o.open
		all = append(all, p)
	}
	if o.hasBaseline() {
		return o.withBaseline(all[0])
	}
	if o.mosquitto != "" {
		return besideMosquitto(o.mosquitto, all[0])
	}
	if o.storage != "" {
		return all[0].beside(o.storage), nil
	}
	return all, nil
}

// scenarios returns those that were asked for.
func (o options) scenarios() []scenario {
	all := scenarios()
	if o.postgres != "" {
		all = postgresScenarios(o.postgres)
	}
	return slices.DeleteFunc(all, func(s scenario) bool {
		needsNATS := !s.mqtt || s.captured
		return !o.run.MatchString(s.name) || o.skip.MatchString(s.name) || o.mosquitto != "" && needsNATS
	})
}

// names returns the names of the scenarios, or of the rows of a suite, that were asked for.
func (o options) names() (names []string) {
	if o.streaming {
		for _, s := range o.streamingScenarios() {
			names = append(names, s.name)
		}
		return names
	}
	if o.footprint {
		for _, r := range o.footprintRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.consumers {
		for _, r := range o.selectionRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.transform {
		return o.transformRowNames()
	}
	if o.migrate {
		for _, r := range o.migrationRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.burst {
		for _, c := range o.burstCells() {
			names = append(names, c.name())
		}
		for _, c := range o.recoveryCells() {
			names = append(names, c.name())
		}
		return names
	}
	if o.stock {
		return o.stockRowNames()
	}
	if o.console {
		return o.consoleRowNames()
	}
	if o.memory {
		for _, r := range o.memoryRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.authorize {
		return o.authorizeRowNames()
	}
	if o.tenants {
		for _, r := range o.tenantRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.deploy {
		for _, r := range o.deployRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.index {
		for _, r := range o.indexRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.tiered {
		for _, r := range o.tieredRows() {
			names = append(names, r.name)
		}
		return names
	}
	if o.cluster {
		return o.clusterRowNames()
	}
	if !o.scale {
		for _, s := range o.scenarios() {
			names = append(names, s.name)
		}
		return names
	}
	for _, s := range o.states() {
		for _, p := range s.probes {
			names = append(names, s.rowName(p))
		}
	}
	return names
}

// bench does what the command line says: results to out, progress to log.
func bench(ctx context.Context, o options, out, log io.Writer) (err error) {
	names := o.names()
	if len(names) == 0 {
		return fmt.Errorf("no scenario matches %q; -list shows their names", o.run)
	}
	if o.list {
		_, err := fmt.Fprintln(out, strings.Join(names, "\n"))
		return err
	}

	dir, err := os.MkdirTemp("", "trellis-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if o.streaming {
		return benchStreaming(ctx, o, dir, out, log)
	}
	if o.transform {
		return benchTransforms(ctx, o, dir, out, log)
	}
	if o.footprint {
		return benchFootprint(ctx, o, dir, out, log)
	}
	programs, err := o.programs(ctx, dir)
	if err != nil {
		return err
	}
	if o.soak > 0 {
		return benchSoak(ctx, o, programs[len(programs)-1], dir, out, log)
	}
	if o.migrate {
		return benchMigration(ctx, o, programs, dir, out, log)
	}
	if o.burst {
		return benchBurst(ctx, o, programs, dir, out, log)
	}
	if o.stock {
		return benchStock(ctx, o, programs, dir, out, log)
	}
	if o.console {
		return benchConsole(ctx, o, programs[0], dir, out, log)
	}
	if o.memory {
		return benchMemory(ctx, o, programs[0], dir, out, log)
	}
	if o.authorize {
		return benchAuthorize(ctx, o, programs, dir, out)
	}
	if o.tenants {
		return benchTenants(ctx, o, programs[0], dir, out, log)
	}
	if o.deploy {
		return benchDeployments(ctx, o, programs[0], dir, out, log)
	}
	if o.index {
		return benchIndex(ctx, o, programs[0], dir, out, log)
	}
	if o.tiered {
		return benchTiered(ctx, o, programs[0], dir, out, log)
	}
	if o.futex {
		return reportFutex(ctx, out, programs, dir)
	}
	if o.scale {
		return benchScale(ctx, o, programs, dir, out, log)
	}
	if o.consumers {
		return benchSelection(ctx, o, programs[0], dir, out, log)
	}
	if o.cluster {
		return benchCluster(ctx, o, programs, dir, out, log)
	}
	report := report{out: out, markdown: o.markdown}
	report.preface(programs, o)
	c := comparison{programs: programs, rounds: o.rounds, timing: o.timing, dir: dir, log: log}
	var failed error
	for _, g := range o.generators() {
		t, err := c.run(ctx, g, o.scenarios())
		failed = errors.Join(failed, err)
		report.results(g, t)
	}
	return errors.Join(failed, report.err)
}
