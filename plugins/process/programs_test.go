package process

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

func needsShell(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("it needs a shell")
	}
}

func writeManifest(t *testing.T, program string, m artefact.Manifest) {
	text, err := json.Marshal(m)
	must(t, errors.Join(err, os.WriteFile(artefact.ManifestFile(program), text, 0o600)))
}

func TestProgramIsAskedForItsManifestOnceForEachVersion(t *testing.T) {
	needsShell(t)
	t.Parallel()
	path, replace := copyOfProgram(t)
	self, err := os.Executable()
	must(t, err)
	script := "#!/bin/sh\necho has started >&2\nexec " + self + " \"$@\"\n"
	replace(script)
	r, log := NewPrograms(), new(conformance.Host)
	a := &artefact.Artefact{Location: path, Settings: settingsOf(t, r.Options(), `{"args": ["good"]}`), Log: log.Log()}
	load := func(what string, starts, warnings int) *artefact.Plugin {
		t.Helper()
		p, err := r.Load(t.Context(), a)
		must(t, err)
		logged := log.Logged()
		want(t, what, []int{strings.Count(logged, "has started"), strings.Count(logged, "manifest file differs")},
			[]int{starts, warnings})
		return p
	}
	_, err = r.Inspect(a)
	want(t, "Inspect without a file", err, artefact.ErrNoManifest)
	load("at first", 1, 0)
	p := load("again", 1, 0)
	writeManifest(t, path, p.Manifest)
	load("with a manifest file", 2, 0)
	other := p.Manifest
	other.Version = "other"
	writeManifest(t, path, other)
	want(t, "version", load("with another one", 3, 1).Manifest.Version, p.Manifest.Version)
	filed, err := r.Inspect(a)
	want(t, "Inspect", []any{filed.Version, err}, "[other <nil>]")
	must(t, os.WriteFile(artefact.ManifestFile(path), []byte("{"), 0o600))
	_, err = r.Load(t.Context(), a)
	wantError(t, err, "manifest.json")
	_, err = r.Inspect(&artefact.Artefact{Location: path + ".none"})
	want(t, "Inspect of a missing program", errors.Is(err, os.ErrNotExist), true)

	running, err := open(t, p, "{}", log)
	must(t, err)
	refusal := func(settings, text string, isOutage bool) {
		t.Helper()
		_, err := open(t, p, settings, log)
		wantError(t, err, text)
		want(t, "outage with "+text, outage.Is(err), isOutage)
	}
	refusal(`{"closed": true}`, "the door is closed", false)
	replace(strings.Replace(script, `"$@"`, "counts", 1))
	refusal("{}", "manifest has changed", true)
	must(t, os.Remove(path))
	refusal("{}", "no such file", true)
	must(t, running.Close(t.Context()))
	refusal("{}", "no such file", false)
}

func TestRememberedManifestsAreBounded(t *testing.T) {
	t.Parallel()
	r, most := NewPrograms(), 0
	for n := range 2 * maxKnown {
		r.remember(fmt.Sprint(n), artefact.Manifest{})
		most = max(most, len(r.known))
	}
	want(t, "most", most, maxKnown)
}

func TestManifestFileCountsOnlyForAProgramWithoutDescribe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		c, err := f.connect(t.Context())
		must(t, err)
		defer c.close()
		p := &program{path: filepath.Join(t.TempDir(), "plugin")}
		p.onManifest = func(_ artefact.Sum, m artefact.Manifest) { f.note("learnt %s", m.Version) }
		describe := func(code codes.Code) error {
			f.replace(pluginpb.Plugin_Describe_FullMethodName,
				func(grpc.ServerStream) error { return status.Error(code, "not today") })
			_, err := p.manifest(t.Context(), c)
			return err
		}
		wantError(t, describe(codes.Unimplemented), "does not support protocol version")
		filed := fullManifest()
		filed.Version = "filed"
		writeManifest(t, p.path, filed)
		wantError(t, describe(codes.Internal), "not today")
		_, err = p.open(t.Context(), c, new(opening))
		wantError(t, err, "not today")
		must(t, describe(codes.Unimplemented))
		want(t, "manifests", f.seen("learnt"), "[filed]")
	})
}

func TestFileIsReadAgainIfItLooksChangedOrIsPinned(t *testing.T) {
	needsShell(t)
	t.Parallel()
	for name, test := range map[string]struct {
		content                  string
		renamed, touched, pinned bool
		noticed                  bool
	}{
		"looks the same": {content: "new"},
		"size":           {content: "newer", noticed: true},
		"time":           {content: "new", touched: true, noticed: true},
		"another file":   {content: "new", renamed: true, noticed: true},
		"pinned":         {content: "new", pinned: true, noticed: true},
	} {
		path := filepath.Join(t.TempDir(), "plugin")
		must(t, os.WriteFile(path, []byte("old"), 0o700))
		f, err := locate(&artefact.Artefact{Location: path})
		must(t, err)
		written, modified := path, f.info.ModTime()
		if test.renamed {
			written += ".new"
		}
		if test.touched {
			modified = modified.Add(time.Hour)
		}
		if test.pinned {
			f.artefact.Sum = f.sum
		}
		must(t, errors.Join(os.WriteFile(written, []byte(test.content), 0o700), os.Chtimes(written, modified, modified),
			os.Rename(written, path)))
		sum, err := f.currentSum()
		want(t, name, []bool{sum != f.sum, errors.Is(err, artefact.ErrSum)}, []bool{test.noticed, test.pinned})
	}
}

//nolint:paralleltest // it sets the environment
func TestSocketsAreMadeInAShortWritableFolderAndRemovedAtOnce(t *testing.T) {
	needsShell(t)
	short := shortdir.New(t)
	if len(short) > maxSocketParent-2 {
		t.Skip("the temporary folder is too long")
	}
	longest := filepath.Join(short, strings.Repeat("x", maxSocketParent-len(short)-1))
	must(t, errors.Join(os.Mkdir(longest, 0o700), os.Mkdir(longest+"x", 0o700)))
	t.Setenv("XDG_RUNTIME_DIR", short)
	for dir, chosen := range map[string]string{longest + "/": longest, longest + "x": short, "/nowhere": short} {
		t.Setenv("TMPDIR", dir)
		want(t, "folder for "+dir, socketParent(), chosen)
	}
	t.Setenv("XDG_RUNTIME_DIR", "")
	t.Setenv("TMPDIR", "/nowhere")
	want(t, "the last resort", socketParent(), "/tmp")

	t.Setenv("TMPDIR", short)
	path, replace := copyOfProgram(t)
	t.Setenv("TMPDIR", longest)
	t.Setenv("PATH", filepath.Dir(path))
	p, _, err := loadFile(t, filepath.Base(path), `{"args": ["good"]}`)
	must(t, err)
	a, err := open(t, p, "{}", new(conformance.Host))
	must(t, err)
	defer a.Close(context.Background())
	replace("#!/bin/sh\n")
	_, err = open(t, p, "{}", new(conformance.Host))
	wantError(t, err, "no handshake: process exited")
	left, err := os.ReadDir(longest)
	want(t, "left over", []any{left, err}, "[[] <nil>]")
}

func TestStartOfAProgramEndsWithItsContext(t *testing.T) {
	needsShell(t)
	t.Parallel()
	path, replace := copyOfProgram(t)
	replace("#!/bin/sh\necho \"loading $KEY\"\nexec /bin/sleep 1000\n")
	ctx, cancel := context.WithCancelCause(t.Context())
	log := slog.New(slog.NewTextHandler(writerFunc(func() { cancel(errors.New("shutting down")) }), nil))
	settings := settingsOf(t, programTable, `{"start_timeout": "1h", "env": {"KEY": "hunter2-secret"}}`)
	_, err := NewPrograms().Load(ctx, &artefact.Artefact{Location: path, Settings: settings, Log: log})
	wantError(t, err, `shutting down; not a usable plugin: expected a handshake line, got "loading `)
	want(t, "outage, and the secret", []bool{outage.Is(err), hasText(err, "hunter2")}, "[true false]")
}

// writerFunc is a writer that calls a function for each write.
type writerFunc func()

func (f writerFunc) Write(text []byte) (int, error) {
	f()
	return len(text), nil
}

func TestDriversOutputHidesItsOwnSecretsAndThoseOfItsProgram(t *testing.T) {
	t.Parallel()
	shared := &program{privacy: &privacy{redactors: []*strings.Replacer{strings.NewReplacer("env", "*")}}}
	where, private := forDriver(shared, strings.NewReplacer("setting", "*"))
	const text = "env setting"
	want(t, "output, errors and other drivers",
		[]any{where.(*program).privacy.redact(text), private.hide(errors.New(text)), shared.privacy.redact(text)},
		"[* * * * * setting]")
	where, _ = forDriver(new(program), strings.NewReplacer("setting", "*"))
	want(t, "without secrets of the program", where.(*program).privacy.redact(text), "env *")
	want(t, "without any", (*privacy)(nil).hide(errors.New(text)), text)
}

func TestOutputExplainsAnExitWithoutQuotingMessages(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		messages             bool
		text, levels, remark string
	}{
		{false, "a\n \r\nb", "INFO INFO", "b"},
		{false, "a\n" + `{"msg": "b"}`, "INFO INFO", "a"},
		{false, "fatal error: a\nb", "ERROR ERROR", "fatal error: a"},
		{false, strings.Repeat("x", 2*maxLine), "INFO", strings.Repeat("x", maxLine)},
		{true, "a", "INFO", ""},
		{true, "panic: a\nb\ngoroutine 1\nc", "ERROR DEBUG DEBUG ERROR ERROR", "panic"},
		{true, "thread 'main' panicked at a\nb\nstack backtrace:\nc", "ERROR DEBUG DEBUG ERROR ERROR", "panic"},
	} {
		var log bytes.Buffer
		o := &output{log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
		o.privacy = new(privacy)
		o.privacy.messages.Store(test.messages)
		_, _ = io.WriteString(o, test.text)
		want(t, "remark", o.last(), test.remark)
		var levels []string
		for line := range strings.Lines(log.String()) {
			levels = append(levels, strings.TrimPrefix(strings.Fields(line)[1], "level="))
		}
		want(t, "levels for "+test.remark, strings.Join(levels, " "), test.levels)
	}
}

func TestOnlyAValidHandshakeIsPassedOnAndOtherOutputIsLogged(t *testing.T) {
	t.Parallel()
	const valid = "1|1|tcp|address|grpc\n"
	for _, test := range []struct{ text, passed, failure, remark, explained string }{
		{valid + "1|1|tcp|again|grpc\n", valid, "", "1|1|tcp|again|grpc", "failed"},
		{"1|1|tcp|address\n", "", "expected a handshake line", "", "failed"},
		{"1|2|tcp|address|grpc\n", "", "version 2", "", "failed"},
		{"a" + strings.Repeat(" ", maxHandshake) + valid, valid, "", "a", "failed"},
		{"", "", "", "", "failed"},
		{"a\nb", "", "", "b", `failed; not a usable plugin: expected a handshake line, got "b"`},
	} {
		read, write := io.Pipe()
		h := &handshake{to: write, rest: &output{log: slog.New(slog.DiscardHandler)}}
		written := make(chan struct{})
		go func() {
			defer close(written)
			_, _ = io.WriteString(h, test.text)
			if !strings.Contains(test.text, "|") { // otherwise the handshake ends the pipe
				_ = write.Close()
			}
		}()
		passed, _ := io.ReadAll(read)
		<-written
		wantError(t, h.failed, test.failure)
		want(t, "passed on, error and output", []any{string(passed), h.explain(errors.New("failed")), h.rest.last()},
			[]any{test.passed, test.explained, test.remark})
	}
}
