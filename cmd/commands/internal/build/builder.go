package build

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
)

// checkTimeout ends the check of a program whose outside module blocks.
const checkTimeout = 2 * time.Minute

// builder is one run of the command.
type builder struct {
	config, output, source, keep string
	with                         []string
	out, log                     io.Writer

	// hasWarnings is set if the configuration has warnings. A start accepts those, and -t does not.
	hasWarnings bool
}

func (b *builder) build(ctx context.Context) error {
	s, err := b.choose()
	if err != nil {
		return err
	}
	if b.output == "" {
		return usage.Errorf("-o is required: it names the program to write")
	}
	if err := checkOutput(b.output); err != nil {
		return err
	}
	tool, err := findGo(b.log)
	if err != nil {
		return err
	}
	p, err := b.project(ctx, tool, s)
	if err != nil {
		return err
	}
	dir := b.keep
	if dir == "" {
		dir, err = os.MkdirTemp("", "trellis-build-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}
	if err := writeFiles(dir, p.files()); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "building the core with:\n%v", s)
	return b.compile(ctx, tool, p, dir)
}

// choose reads the flags and the configuration.
func (b *builder) choose() (*selection, error) {
	s := new(selection)
	for _, argument := range b.with {
		if err := s.addArgument(argument); err != nil {
			return nil, err
		}
	}
	if b.config == "" {
		s.addCore()
		return s, nil
	}
	o, report, err := config.Load(b.config, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	if err := report.Err(); err != nil {
		return nil, err
	}
	for _, warning := range report.Lines() {
		b.hasWarnings = true
		fmt.Fprintln(b.log, "warning:", warning)
	}
	return s, s.addConfiguration(o)
}

// project finds the sources of a selection.
func (b *builder) project(ctx context.Context, tool goTool, s *selection) (_ *project, err error) {
	p := &project{selection: s}
	if b.source == "" {
		p.release, err = releaseOf(buildinfo.Current())
	} else {
		p.source, err = tool.readSource(ctx, b.source)
	}
	if err != nil {
		return nil, err
	}
	for _, o := range s.outside {
		if o.dir == "" {
			continue
		}
		m, err := tool.readOutside(ctx, o)
		if err != nil {
			return nil, err
		}
		if err := p.addLocal(m); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// compile builds the project in dir, checks the program, and renames it to the output.
func (b *builder) compile(ctx context.Context, tool goTool, p *project, dir string) error {
	platform, err := tool.platform(ctx, dir)
	if err != nil {
		return err
	}
	output := outputName(b.output, runtime.GOOS, platform)
	if err := checkOutput(output); err != nil {
		return err
	}
	staging, err := stagingDir(output)
	if err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	if packages := p.downloads(); len(packages) > 0 {
		if err := tool.run(ctx, dir, append([]string{"get"}, packages...)...); err != nil {
			return fmt.Errorf("%w; --source DIR and --with IMPORT=DIR take code from folders instead", err)
		}
	}
	program := filepath.Join(staging, "broker.exe") // Windows runs no file without that ending
	// Naming main.go leaves out other files in the folder of --keep.
	err = tool.run(ctx, dir,
		"build", "-mod=mod", "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-o", program, "main.go")
	if err != nil {
		return err
	}
	verdict, err := b.check(ctx, program, platform)
	if err != nil {
		return err
	}
	info, err := os.Stat(program)
	if err != nil {
		return err
	}
	if err := os.Rename(program, output); err != nil {
		return err
	}
	_, err = fmt.Fprintf(b.out, "built %s, %.1f MB; %s\n", output, float64(info.Size())/1e6, verdict)
	return err
}

// check runs the new program if that is possible, and returns a phrase that says what was checked.
func (b *builder) check(ctx context.Context, program, platform string) (verdict string, _ error) {
	switch {
	case platform != runtime.GOOS+"/"+runtime.GOARCH:
		return "NOT checked, because it is for " + platform, nil
	case b.config == "":
		return "it runs", b.runCheck(ctx, program, "version")
	case b.hasWarnings:
		return "it runs, but was NOT checked against " + b.config + ", because -t refuses warnings",
			b.runCheck(ctx, program, "version")
	}
	return "it accepts " + b.config, b.runCheck(ctx, program, "-t", "-c", b.config)
}

func (b *builder) runCheck(ctx context.Context, program string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay = exitDelay
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s was not written, because the new program fails with %q: %w\n%s\n%s",
		b.output, strings.Join(args, " "), errors.Join(ctx.Err(), err), strings.TrimSpace(string(out)),
		"If it lacks a module or driver, add that with --with.")
}
