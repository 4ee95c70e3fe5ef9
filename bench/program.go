package main

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// The names of the two servers, as flags, tables and messages use them.
const (
	trellisName = "trellis"
	natsName    = "nats-server"
)

const natsPackage = "github.com/nats-io/nats-server/v2"

// A program is the executable of a server.
type program struct {
	name string // trellisName or natsName
	path string
	open bool // to be started without accounts, users and permissions
	tls  bool // to be started with a certificate
	// monitor starts it with HTTP monitoring.
	monitor bool
	streams *keeping // how it keeps streams; nil for a server without any
	ws      bool     // to be started with a WebSocket listener
	mqtt    bool     // to be started with an MQTT listener
	storage string   // where it keeps them, one of storages; empty for its own files
	// wrap, if set, is the command line under which a deployment runs it.
	wrap []string
	// more is added to its configuration.
	more []byte
	// baseline marks the Trellis build that another one is compared with.
	baseline bool
	disabled string // fast paths to turn off
	// ownCache gives each server an empty cache of compiled modules, as on a machine of its own.
	ownCache bool
	// needsCluster means that a server serves no client until the others have started.
	needsCluster bool
	// startTimeout replaces readyWithin, unless it is 0.
	startTimeout time.Duration
}

// buildTrellis builds the program of the module that holds this one. The bench
// has to run inside its own folder for that.
func buildTrellis(ctx context.Context, dir string) (program, error) {
	source, err := trellisSource(ctx)
	if err != nil {
		return program{}, fmt.Errorf("%w (or name a binary with -trellis)", err)
	}
	b := program{name: trellisName, path: filepath.Join(dir, trellisName)}
	_, err = goTool(ctx, source, "build", revisionStamp(ctx, source), "-o", b.path, "./cmd/trellis")
	return b, err
}

// trellisSource returns the folder of the module that holds this one.
func trellisSource(ctx context.Context) (string, error) {
	home, err := goTool(ctx, ".", "list", "-f", "{{.Module.Dir}}", ".")
	if err != nil {
		return "", fmt.Errorf("find the source of trellis (run bench in its own folder): %w", err)
	}
	return filepath.Dir(home), nil
}

// revisionStamp returns the flag of go build that has the revision of the source
// recorded, where git can tell it, whatever GOFLAGS says: without it the head of
// a table does not say what was measured.
func revisionStamp(ctx context.Context, source string) string {
	if exec.CommandContext(ctx, "git", "-C", source, "status", "--porcelain").Run() != nil {
		return "-buildvcs=false"
	}
	return "-buildvcs=true"
}

// buildNats builds the nats-server release that go.mod pins.
func buildNats(ctx context.Context, dir string) (program, error) {
	b := program{name: natsName, path: filepath.Join(dir, natsName)}
	_, err := goTool(ctx, ".", "build", "-o", b.path, natsPackage)
	if err != nil {
		err = fmt.Errorf("%w (run bench in its own folder, or name a binary with -nats)", err)
	}
	return b, err
}

// goTool runs the go command in the folder and returns its trimmed output.
func goTool(ctx context.Context, folder string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = folder
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, errs.String())
	}
	return strings.TrimSpace(string(out)), nil
}

// describe says what the program was built from and with.
func (b program) describe() string {
	if b.name == mosquittoName {
		return mosquittoVersion(b.path)
	}
	info, err := buildinfo.ReadFile(b.path)
	if err != nil {
		return fmt.Sprintf("%s (no build information: %v)", b.name, err)
	}
	version := info.Main.Version
	settings := make(map[string]string, len(info.Settings))
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if version == "" || version == "(devel)" {
		version = "development build"
	}
	if revision := settings["vcs.revision"]; revision != "" && !strings.Contains(version, revision[:12]) {
		version += " " + revision[:12]
	}
	if settings["vcs.modified"] == "true" && !strings.Contains(version, "dirty") {
		version += " with uncommitted changes"
	}
	return fmt.Sprintf("%s %s, %s", b.title(), version, info.GoVersion)
}

// existing returns the program at a path that was given by hand.
func existing(name, path string) (program, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return program{}, err
	}
	if _, err := os.Stat(path); err != nil {
		return program{}, fmt.Errorf("binary of %s: %w", name, err)
	}
	return program{name: name, path: path}, nil
}

// title returns the program's name in tables.
func (b program) title() string {
	title := b.name
	if b.baseline {
		title = "baseline"
	}
	if b.disabled != "" {
		title += " without " + b.disabled
	}
	if b.storage != "" {
		title += " with " + b.storage
	}
	return title
}
