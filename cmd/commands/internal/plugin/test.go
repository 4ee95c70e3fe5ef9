package plugin

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance/plugintest"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

func testCommand(drivers daemon.Drivers) *cli.Command {
	replay := newReplayer(drivers)
	return &cli.Command{
		Name:      "test",
		Usage:     "run the conformance test of its contract on a plugin",
		ArgsUsage: "[FOLDER]",
		Description: `Builds the project, and runs the contract's conformance suite and the project's cases. ` +
			`FOLDER is a project, as for "trellis plugin build".
With --plugin and --cases any plugin can be tested, without a build:

   trellis plugin test geo
   trellis plugin test --plugin geo.wasm --cases cases.json

A WASM module gets the grants in "runtime" of its cases, and those of --grants:

   trellis plugin test --grants log,clock geo

With --replay, it runs the messages of a stream through a transform on this machine, and counts the verdicts.
FOLDER may then be a module. The options are those of "trellis plugin deploy".

   trellis plugin test --replay ORDERS --config '{"members":["card"]}' redact.wasm

With --message, it runs one message in the same way, without a server, and prints the result and the plugin's log.

   trellis plugin test --message 'orders.new {"card":"4111"}' mask.ts`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "plugin", TakesFile: true, Usage: "program or module `FILE`"},
			&cli.StringFlag{Name: "cases", TakesFile: true, Usage: "`FILE` of settings and cases"},
			&cli.StringFlag{Name: "run", Usage: "run only tests whose names match `PATTERN`"},
			&cli.BoolFlag{Name: "verbose", Aliases: []string{"v"}, Usage: "list all tests, with the plugin's log"},
			&cli.BoolFlag{Name: "json", Usage: "print the result as JSON"},
		}, replay.flags, connect.Flags()),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			out := &watchedWriter{Writer: cmd.Root().Writer}
			cmd.Root().Writer = out
			err := runTest(ctx, cmd, replay)
			if err != nil && cmd.Bool("json") && !out.written {
				return printFailure(out, err)
			}
			return err
		},
	}
}

// runTest runs the kind of test that the flags select.
func runTest(ctx context.Context, cmd *cli.Command, replay *replayer) error {
	if !cmd.IsSet("replay") {
		if err := connect.SkipContext(cmd, "only --replay connects to a server"); err != nil {
			return err
		}
	}
	if cmd.IsSet("message") {
		return replay.runMessage(ctx, cmd)
	}
	if cmd.IsSet("replay") {
		return replay.run(ctx, cmd)
	}
	if err := replay.checkUnused(cmd); err != nil {
		return err
	}
	return testConformance(ctx, cmd, replay)
}

// testConformance runs the conformance suite, and exits the process. It returns only if the suite cannot run.
func testConformance(ctx context.Context, cmd *cli.Command, flags *replayer) error {
	options, err := flags.readOptions(cmd)
	if err != nil {
		return err
	}
	file, cases, err := testTarget(ctx, cmd, flags.drivers)
	if err != nil {
		return err
	}
	suite, err := plugintest.Read(cases)
	if err != nil {
		return err
	}
	settings, err := withGrants(suite.Runtime, options[grantsKey])
	if err != nil {
		return err
	}
	defer progress.StartFor(cmd, "testing "+file)()
	h, err := openPluginFile(flags.drivers, file, settings, runtimeLog(cmd))
	if err != nil {
		return err
	}
	if h.runtime.Name() == scriptRuntime && slices.ContainsFunc(suite.Cases, isAttempt) {
		h.Name = bundle.AuthPrefix + h.Name
	}
	if err := h.checkGrants(cases); err != nil {
		return err
	}
	p, err := h.load(ctx)
	if err != nil {
		return err
	}
	if h.runtime.Name() != scriptRuntime { // a script declares nothing
		noteWithheldCases(cmd.Root().ErrWriter, suite, p.Manifest)
	}
	return runSuite(cmd, suite, p, file)
}

// runSuite runs a suite on the plugin of a file, prints the result, and exits the process.
func runSuite(cmd *cli.Command, suite *plugintest.Suite, p *artefact.Plugin, file string) error {
	out := cmd.Root().Writer
	report := &testReport{Plugin: file}
	var last []testing.InternalTest
	if cmd.Bool("json") {
		printReport, err := report.capture(out)
		if err != nil {
			return err
		}
		last = append(last, printReport)
		out = io.Discard
	}
	var reporting sync.Mutex // checks may run in parallel
	suite.NotTested = func(check, reason string) {
		reporting.Lock()
		defer reporting.Unlock()
		_, name, _ := strings.Cut(check, "/")
		report.NotTested = append(report.NotTested, notTested{Name: name, Reason: reason})
		fmt.Fprintf(out, "NOT TESTED: %s: %s\n", name, reason)
	}
	selection := &testSelection{pattern: cmd.String("run")}
	test := func(t *testing.T) {
		suite.Run(t, p)
		if selection.isEmpty() {
			suite.NotTested("/"+selection.pattern, "no test matches --run; without it, -v lists their names")
		}
		report.Passed = !t.Failed()
		if report.Passed {
			fmt.Fprintln(out, file, describeSuccess(cmd.String("run"), len(report.NotTested)))
		}
	}
	return runTests(cmd, selection, slices.Insert(last, 0, testing.InternalTest{Name: filepath.Base(file), F: test}))
}

// runtimeLog returns the log of the runtime, which also has the output of a process plugin.
func runtimeLog(cmd *cli.Command) *slog.Logger {
	level := slog.LevelInfo
	if cmd.Bool("verbose") {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(cmd.Root().ErrWriter, &slog.HandlerOptions{Level: level}))
}

// describeSuccess says what a run without failures has shown.
func describeSuccess(pattern string, skipped int) string {
	switch {
	case pattern != "":
		return fmt.Sprintf("fails no test that matches %q; the others were not run", pattern)
	case skipped > 0:
		return fmt.Sprintf("conforms to its contract as far as tested (checks not run: %d)", skipped)
	}
	return "conforms to its contract"
}

// isAttempt reports whether a test case is for an authenticator.
func isAttempt(testCase json.RawMessage) bool {
	var c struct{ Attempt, Outcome json.RawMessage }
	return json.Unmarshal(testCase, &c) == nil && (c.Attempt != nil || c.Outcome != nil)
}

// testTarget returns the plugin to test and its file of cases.
func testTarget(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers) (file, cases string, err error) {
	file, cases = cmd.String("plugin"), cmd.String("cases")
	if file == "" && cmd.Args().Len() == 1 && isFile(cmd.Args().First()) {
		return fileTarget(cmd.Args().First(), cases)
	}
	if (file == "") != (cases == "") || file != "" && cmd.Args().Len() > 0 {
		return "", "", usage.Errorf("give --plugin and --cases, or a project")
	}
	if file != "" {
		return file, cases, nil
	}
	p, err := builtProject(ctx, cmd, drivers)
	if err != nil {
		return "", "", err
	}
	return p.artefact(), filepath.Join(p.folder, filepath.FromSlash(p.Cases)), nil
}

// fileTarget is testTarget for a plugin's file as the argument. Without a file of cases, it takes that of the project
// whose script the file is.
func fileTarget(file, cases string) (string, string, error) {
	if cases != "" {
		return file, cases, nil
	}
	p, err := openProject(filepath.Dir(file))
	if err == nil && len(p.Build) == 0 && p.artefact() == filepath.Clean(file) {
		return file, filepath.Join(p.folder, filepath.FromSlash(p.Cases)), nil
	}
	return "", "", usage.Errorf("%s is a single file, so it needs a message or a file of cases:\n"+
		"   trellis plugin test --message 'orders.new {\"id\":1}' %[2]s\n"+
		"   trellis plugin test --cases cases.json %[2]s\n"+
		"To build and test a project, name its folder", file, shellword.Quote(file))
}

// runTests runs tests as "go test" does, and then exits the process.
func runTests(cmd *cli.Command, selection *testSelection, tests []testing.InternalTest) error {
	testing.Init()
	arguments := []string{fmt.Sprintf("-test.v=%t", cmd.Bool("verbose") || cmd.Bool("json"))}
	if pattern := cmd.String("run"); pattern != "" {
		arguments = append(arguments, "-test.run=/"+pattern)
	}
	if err := flag.CommandLine.Parse(arguments); err != nil {
		return err
	}
	testing.Main(selection.matches, tests, nil, nil)
	return nil
}

// testSelection is the pattern of --run. The package testing matches each of its parts with one level of a name.
type testSelection struct {
	pattern string
	matched atomic.Bool // a name has matched the last part of the pattern, or of one of its alternatives
}

func (s *testSelection) matches(part, name string) (bool, error) {
	matches, err := regexp.MatchString(part, name)
	isLast := strings.Contains(strings.ReplaceAll(s.pattern, " ", "_")+"|", part+"|")
	isProbe := name == "non-empty" // with which the package checks the syntax
	if matches && isLast && part != "" && !isProbe {
		s.matched.Store(true)
	}
	return matches, err
}

// isEmpty reports whether the pattern has selected no test.
func (s *testSelection) isEmpty() bool {
	return s.pattern != "" && !strings.HasSuffix(s.pattern, "/") && !s.matched.Load()
}
