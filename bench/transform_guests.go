package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const maskSettings = `members: [card], mask: "****"`

// The examples that mask a member, in C and in Go.
var (
	scanningGuest = byModule("examples/guests/redact/redact.wasm", maskSettings)
	indexingGuest = byGoGuest("mask.wasm", maskSettings, "./examples/guests/mask")
)

// guestRows mask a member in WASM modules.
func guestRows() []transformRow {
	return []transformRow{
		{name: "module in C", reference: "go_mask", transform: scanningGuest},
		{name: "module in Go", reference: "go_mask", transform: indexingGuest},
		{
			name: "module in Go, against one that decodes", reference: "encoding/json as WASM", aim: 0.25,
			transform: indexingGuest, referenceGuest: decodingGuest,
		},
	}
}

// decodingGuest is the reference go_mask as a module.
var decodingGuest = byGoGuest("go_mask.wasm", "", compiledSources("guest.go")...)

// byGoGuest is a module that is built once, of a package or files in the module of trellis.
func byGoGuest(name, settings string, sources ...string) place {
	return func(ctx context.Context, dir string) (string, error) {
		module := filepath.Join(dir, name)
		members := fmt.Sprintf("wasm: %q, config: { %s }", module, settings)
		if _, err := os.Stat(module); err == nil {
			return members, nil
		}
		args := []string{"build", "-trimpath", "-buildmode=c-shared", "-ldflags=-s -w", "-o", module}
		build := exec.CommandContext(ctx, "go", append(args, sources...)...)
		build.Dir = ".."
		build.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm")
		if output, err := build.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", name, err, output)
		}
		return members, nil
	}
}

// cachedStartRow measures the start of a server whose module in Go is in its cache.
const cachedStartRow = "cached start of a module in Go"

func (o options) measuresCachedStart() bool {
	return o.baseline != "" && o.selects(target{name: cachedStartRow})
}

// reportCachedStart compares that with the baseline.
func reportCachedStart(ctx context.Context, r *report, o options, measured program, dir string, log io.Writer) error {
	config, err := decodingGuest.transforms(ctx, dir)
	if err != nil {
		return err
	}
	var servers []*server
	for _, path := range []string{o.baseline, measured.path} {
		p := program{name: trellisName, path: path, more: config, ownCache: true, startTimeout: scaleTimeout}
		s, err := startServer(ctx, p, dir)
		if err != nil {
			return err
		}
		defer s.stop()
		s.end(syscall.SIGTERM)
		servers = append(servers, s)
	}
	times := make([][]float64, len(servers))
	for range o.rounds {
		for i, s := range servers {
			began := time.Now()
			if err := s.launch(ctx); err != nil {
				return err
			}
			took := time.Since(began)
			s.end(syscall.SIGTERM)
			times[i] = append(times[i], took.Seconds()*1000)
			fmt.Fprintf(log, "%s, %s: %v\n", cachedStartRow, s.argv[0], took)
		}
	}
	r.printf("\n%s", formatCells([][]string{
		{"against the baseline", "ms", "aim"}, {cachedStartRow, formatRounds(formatDigits, times), "0.3"},
	}, o.markdown))
	return nil
}
