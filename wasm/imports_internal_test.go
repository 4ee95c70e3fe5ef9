package wasm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tetratelabs/wazero/experimental/wazerotest"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// caller is an instance without code, for which the test calls the imports. Its initial memory is all ones.
type caller struct {
	*instance
	t      *testing.T
	bytes  []byte
	free   uint64
	output bytes.Buffer
}

func newCaller(t *testing.T, g grants) *caller {
	c := &caller{t: t, free: 1 << 10}
	bare := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	handler := slog.NewTextHandler(&c.output, &slog.HandlerOptions{Level: slog.Level(-100), ReplaceAttr: bare})
	s, err := newHostState(loggingHost{log: slog.New(handler)}, g)
	must(t, err)
	t.Cleanup(func() { must(t, s.close()) })
	memory := wazerotest.NewMemory(pageSize)
	c.bytes = memory.Bytes
	copy(c.bytes, bytes.Repeat([]byte{0xff}, pageSize))
	module := &guest{grants: g, limits: limits{memory: 4000}, figures: new(figures)}
	c.instance = &instance{program: &program{guest: module}, hostState: s, memory: memory, calling: t.Context()}
	return c
}

// run calls an import. A string among the arguments is passed as its address and its length.
func (c *caller) run(module, name string, arguments ...any) uint64 {
	var stack []uint64
	for _, argument := range arguments {
		switch a := argument.(type) {
		case string:
			stack = append(stack, c.put(a), uint64(len(a)))
		case int:
			stack = append(stack, uint64(a))
		case uint64:
			stack = append(stack, a)
		}
	}
	stack = append(stack, 0xbad) // the place of the result, if there are no arguments
	f, _ := functionNamed(module, name)
	f.run(c.instance, stack)
	return stack[0]
}

func (c *caller) put(text string) (address uint64) {
	address = c.free
	c.free += uint64(copy(c.bytes[address:], text))
	return address
}

func (c *caller) word(at int) uint32 { return binary.LittleEndian.Uint32(c.bytes[at:]) }

func (c *caller) long(at int) int64 { return int64(binary.LittleEndian.Uint64(c.bytes[at:])) }

// lines returns and forgets the log.
func (c *caller) lines() []string {
	defer c.output.Reset()
	return strings.FieldsFunc(c.output.String(), func(r rune) bool { return r == '\n' })
}

func (c *caller) print(text string) {
	n, err := io.WriteString(c, text)
	want(c.t, "written", []any{n, err}, []any{len(text), nil})
}

func TestWASIGuestHasNoArgumentsNoFilesAndOnlyItsMemoryLimitAsEnvironment(t *testing.T) {
	t.Parallel()
	c := newCaller(t, grants{})
	want(t, "arguments", []any{c.run(moduleWASI, "args_sizes_get", 4, 8), c.word(4), c.word(8)}, "[0 0 0]")
	want(t, "size", []any{c.run(moduleWASI, "environ_sizes_get", 4, 8), c.word(4), c.word(8)}, "[0 1 16]")
	want(t, "variable", []any{c.run(moduleWASI, "environ_get", 4, 100), c.word(4), string(c.bytes[100:116])},
		"[0 100 GOMEMLIMIT=3000\x00]")
	for name, errno := range map[string]int{
		"args_get": errnoSuccess, "sched_yield": errnoSuccess, "fd_prestat_get": errnoBadFile, "sock_send": errnoNoSys,
	} {
		want(t, name, c.run(moduleWASI, name, 3, 4), errno)
	}
	want(t, "random", []any{c.run(moduleWASI, "random_get", 200, 8), c.long(200) != -1}, "[0 true]")
	defer func() { wantError(t, new(program).trap(recover().(error), 0), "trapped: it exited with code 3") }()
	c.run(moduleWASI, "proc_exit", 3)
}

func TestTimePassesOnlyInSleepsUnlessTheClockIsGranted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		began := time.Now()
		read := func(c *caller) time.Duration {
			want(t, "errno", c.run(moduleWASI, "clock_time_get", 1, 0, 8), errnoSuccess)
			return time.Unix(0, c.long(8)).Sub(began)
		}
		subscription := func(id, tag byte, timeout int64, flags byte) string {
			b := make([]byte, 48)
			b[0], b[8] = id, tag
			binary.LittleEndian.PutUint64(b[24:], uint64(timeout))
			b[40] = flags
			return string(b)
		}
		c, granted := newCaller(t, grants{}), newCaller(t, grants{clock: true})
		want(t, "at first", []any{read(c), read(granted)}, "[0s 0s]")
		elapse(time.Second)
		want(t, "a second later", []any{read(c), read(granted)}, "[0s 1s]")
		sleep := func(subscriptions ...string) time.Duration {
			at := c.put(strings.Join(subscriptions, ""))
			errno := c.run(moduleWASI, "poll_oneoff", at, 100, len(subscriptions), 4)
			want(t, "errno and events", []any{errno, c.word(4)}, []any{errnoSuccess, len(subscriptions)})
			return read(c)
		}
		want(t, "after a sleep", sleep(subscription(7, 0, int64(time.Minute), 0)), "1m0s")
		want(t, "its event", c.bytes[100:132], append([]byte{7}, make([]byte, 31)...))
		want(t, "after a sleep until a time", sleep(subscription(1, 0, began.Add(time.Hour).UnixNano(), 1)), "1h0m0s")
		want(t, "time does not go back",
			sleep(subscription(1, 0, began.UnixNano(), 1), subscription(2, 1, int64(time.Minute), 0)), "1h0m0s")
		want(t, "the event of a file", c.bytes[132:143], []byte{2, 0, 0, 0, 0, 0, 0, 0, errnoBadFile, 0, 1})
		c.begin(t.Context())
		want(t, "in the next call", read(c), "1s")
	})
}

func TestStandardOutputIsLoggedLineByLine(t *testing.T) {
	t.Parallel()
	c := newCaller(t, grants{})
	write := func(fd int, parts ...string) uint64 {
		var vectors []byte
		for _, part := range parts {
			vectors = binary.LittleEndian.AppendUint64(vectors, c.put(part)|uint64(len(part))<<32)
		}
		return c.run(moduleWASI, "fd_write", fd, c.put(string(vectors)), len(parts), 4)
	}
	want(t, "errno and size", []any{write(1, "fi", "rst\nsec"), c.word(4)}, "[0 9]")
	want(t, "another file", write(3, "lost\n"), errnoBadFile)
	write(2, "ond\n", `{"level": "warn", "msg": "low", "left": 3}`+"\n", "panic: at the start\n")
	want(t, "log", c.lines(), []string{
		"level=INFO msg=first", "level=INFO msg=second", "level=WARN msg=low left=3",
		`level=INFO msg="panic: at the start"`,
	})
	must(t, c.withPanic(nil))
	long := strings.Repeat("x", maxLine)
	c.print(long[1:])
	want(t, "before the line is full", c.lines(), "[]")
	c.print("x")
	want(t, "a full line", c.lines(), []string{"level=INFO msg=" + long})
	c.print("open: Bad file number\n")
	want(t, "has a hint", strings.Contains(c.lines()[0], `needs the grant \"files\"`), true)
}

func TestPanicOfATransformAddsOnlyItsFirstLinesToTheErrorOfItsCall(t *testing.T) {
	t.Parallel()
	c := newCaller(t, grants{})
	c.shown.Hook = transform.OnPublish
	first := "panic: " + strings.Repeat("x", maxPanicText-len("panic:  "))
	c.print(first + "\nmore\n")
	want(t, "error", c.withPanic(ErrTrap), "trapped: "+first)
	want(t, "log", c.lines()[1], "level=DEBUG msg=more")
	c.begin(t.Context())
	want(t, "error of the next call", c.withPanic(ErrTrap), "trapped")
}

func TestLogOfAGuestHasLimitsOfLevelAndRate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCaller(t, grants{log: true})
		for _, level := range []int{-50, 4, 50} {
			c.run(moduleTrellis, "log", level, "a\xff")
		}
		want(t, "levels", c.lines(), "[level=DEBUG msg=a? level=WARN msg=a? level=ERROR msg=a?]")
		for range 2 {
			elapse(time.Second + 1)
			for range 150 {
				c.run(moduleTrellis, "log", 0, "line")
			}
			elapse(time.Second)
			c.run(moduleTrellis, "log", 0, "late")
			lines := c.lines()
			want(t, "lines", len(lines), 100)
			want(t, "the last two", slices.Compact(lines), []string{"level=INFO msg=line",
				`level=WARN msg="the module exceeds its log rate limit, dropping lines for one second"`})
		}
	})
}

func TestModuleHasAHundredCounters(t *testing.T) {
	t.Parallel()
	c := newCaller(t, grants{metrics: true})
	for n := range 101 {
		want(t, fmt.Sprint("counter ", n), c.run(moduleTrellis, "count", fmt.Sprint("c", n), 2) == 1, n < 100)
	}
	want(t, "a known one", c.run(moduleTrellis, "count", "c7", 3), 1)
	all := c.program.figures.all()
	want(t, "figures", []any{len(all), all["c7"]}, "[100 5]")
}

func TestStateIsLimitedByItsGrantAndByTheBudget(t *testing.T) {
	t.Parallel()
	c, payer := newCaller(t, grants{state: 200}), newTenant(1000)
	c.hostState.stateLease = payer.Account.NewLease()
	put := func(key string, size, stored, used int) {
		t.Helper()
		result := c.run(moduleTrellis, "state_put", key, strings.Repeat("v", size))
		want(t, "result, charge and usage", []any{result, payer.used(), c.hostState.stateUsage()},
			[]any{stored, used, float64(used) / 200})
	}
	put("a", 35, 1, 100) // an entry takes 64 further bytes
	put("b", 36, 0, 100)
	put("b", 35, 1, 200)
	put("b", 15, 1, 180)
	put("a", 0, 1, 80)
	put("c", 0, 1, 80)
	payer.limit(100)
	put("a", 1, 0, 80)
	want(t, "a short buffer", []any{c.run(moduleTrellis, "state_get", "b", 8, 2), c.bytes[8:11]}, "[15 [118 118 255]]")
	want(t, "a refused key", c.run(moduleTrellis, "state_get", "a", 8, 2), absent)
	c.hostState.dropState()
	want(t, "afterwards", []any{c.run(moduleTrellis, "state_get", "b", 8, 2), payer.used(), c.hostState.stateUsage()},
		[]any{absent, 0, 0})
}

func TestOnlyFileCallsThatFailAreLogged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := newCaller(t, grants{files: fileGrant{folder: dir}})
	for _, test := range []struct {
		name      string
		arguments []any
		result    uint64
	}{
		{"file_size", []any{"f"}, noFile},
		{"file_sync", []any{"f"}, fileFailed},
		{"file_write", []any{"f", 1, "abc"}, 3},
		{"file_sync", []any{"f"}, 0},
		{"file_read", []any{"f", 2, 8, 8}, 2},
		{"file_read", []any{"f", -1, 8, 8}, fileFailed},
		{"file_size", []any{"../f"}, sizeFailed},
		{"file_remove", []any{"../f"}, fileFailed},
		{"file_remove", []any{"g"}, 0},
	} {
		logged := test.result == fileFailed || test.result == sizeFailed
		want(t, fmt.Sprint(test.name, test.arguments),
			[]any{c.run(moduleTrellis, test.name, test.arguments...), len(c.lines()) == 1}, []any{test.result, logged})
	}
	content, err := os.ReadFile(filepath.Join(dir, "f"))
	want(t, "content", []any{content, err, string(c.bytes[8:10])}, "[[0 97 98 99] <nil> bc]")
}

func TestSandboxErrorsOfAModuleGetAHint(t *testing.T) {
	t.Parallel()
	plain, withFiles := newCaller(t, grants{}), newCaller(t, grants{files: fileGrant{folder: t.TempDir()}})
	interpreted := newCaller(t, grants{})
	interpreted.program.script = new(script)
	for text, hint := range map[string]string{
		"open a: Not implemented on wasip1": `grant "files"`, "open a: Bad file number": `grant "files"`,
		"dial: Connection refused": "no network", "read: Connection reset by peer": "no network", "other": "",
	} {
		cause := errors.New(text)
		err := plain.withSandboxHint(cause)
		wantError(t, err, text)
		want(t, text, []bool{errors.Is(err, cause), err.Error() != text, strings.Contains(err.Error(), hint)},
			[]bool{true, hint != "", true})
		want(t, text+", with files", withFiles.sandboxHint(text) != "", hint == "no network")
		want(t, text+", in a script", interpreted.sandboxHint(text), "")
	}
}

func TestAbortWithoutAMessageOrAFileSaysWhatItHas(t *testing.T) {
	t.Parallel()
	c := newCaller(t, grants{})
	text := c.put("\x04\x00\x00\x00o\x00k\x00") + 4
	for wanted, arguments := range map[string][]any{
		"aborted": {0, 0, 1, 2}, "aborted: ok": {text, 0, 1, 2}, "aborted at ok:1:2": {0, text, 1, 2},
	} {
		func() {
			defer func() { want(t, "error", recover(), wanted) }()
			c.run(moduleAssemblyScript, "abort", arguments...)
		}()
	}
}

func TestOnlyAnOutageOfAServiceCountsAsItsFailure(t *testing.T) {
	t.Parallel()
	c := newCaller(t, grants{})
	c.hostState.contract = frame.Auth
	appeal := func(a frame.Appeal) string { return string(frame.AppendAppeal(nil, &a)) }
	costly := "$2a$31$" + strings.Repeat("a", 53)
	for request, failed := range map[string]bool{
		appeal(frame.Appeal{Call: frame.SHA256}): false, appeal(frame.Appeal{Call: frame.Sign}): false,
		appeal(frame.Appeal{Call: frame.VerifyPassword, Key: costly}): false, "garbage": true,
	} {
		c.begin(t.Context())
		size := c.run(moduleTrellis, "host", request)
		want(t, fmt.Sprintf("failure of %q", request), c.serviceFailed, failed)
		c.run(moduleTrellis, "host_fetch", 0)
		c.run(moduleTrellis, "host_fetch", 500)
		want(t, "a response is fetched once", []any{c.word(0), c.long(500)}, []any{size, -1})
	}
}
