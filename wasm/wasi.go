package wasm

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/tetratelabs/wazero/sys"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/artefact"
)

// WASI error numbers.
const (
	errnoSuccess = 0
	errnoBadFile = 8
	errnoNoSys   = 52
)

// wasiFunctions are the functions that a language runtime, such as Go's, needs to start. All others return ENOSYS.
// There are no arguments, no files and one environment variable. Output goes to the log. Without the clock grant, time
// passes only when the guest sleeps.
var wasiFunctions = map[string]function{
	"args_sizes_get":    {parameters: types{i32, i32}, results: types{i32}, run: emptyList},
	"args_get":          {parameters: types{i32, i32}, results: types{i32}, run: succeed},
	"environ_sizes_get": {parameters: types{i32, i32}, results: types{i32}, run: environmentSize},
	"environ_get":       {parameters: types{i32, i32}, results: types{i32}, run: environment},
	"sched_yield":       {results: types{i32}, run: succeed},
	"proc_exit":         {parameters: types{i32}, run: exit},
	"clock_time_get":    {parameters: types{i32, i64, i32}, results: types{i32}, run: clockTime},
	"poll_oneoff":       {parameters: types{i32, i32, i32, i32}, results: types{i32}, run: poll},
	"random_get":        {parameters: types{i32, i32}, results: types{i32}, run: random},
	"fd_prestat_get":    {parameters: types{i32, i32}, results: types{i32}, run: badFile},
	"fd_write":          {parameters: types{i32, i32, i32, i32}, results: types{i32}, run: write},
}

// isFileFunction reports whether wazero's own implementation of a function is used when files are granted.
func isFileFunction(name string) bool {
	return wasiFunctions[name].run == nil || name == "fd_prestat_get" || name == "fd_write"
}

func succeed(_ *instance, stack []uint64) { stack[0] = errnoSuccess }

func badFile(_ *instance, stack []uint64) { stack[0] = errnoBadFile }

// emptyList returns 0 as the number of strings and as their total size.
func emptyList(i *instance, stack []uint64) {
	clear(i.memoryAt(stack[0], 4))
	clear(i.memoryAt(stack[1], 4))
	stack[0] = errnoSuccess
}

// environ returns the guest's only environment variable. Without a memory limit, Go's collector lets the heap grow to
// twice the live data, which would end a store that has filled half its memory. A quarter is left for memory that the
// collector does not count.
func (i *instance) environ() string {
	return fmt.Sprintf("GOMEMLIMIT=%d\x00", i.program.limits.memory/4*3)
}

func environmentSize(i *instance, stack []uint64) {
	binary.LittleEndian.PutUint32(i.memoryAt(stack[0], 4), 1)
	binary.LittleEndian.PutUint32(i.memoryAt(stack[1], 4), uint32(len(i.environ())))
	stack[0] = errnoSuccess
}

func environment(i *instance, stack []uint64) {
	v := i.environ()
	binary.LittleEndian.PutUint32(i.memoryAt(stack[0], 4), uint32(stack[1]))
	copy(i.memoryAt(stack[1], uint64(len(v))), v)
	stack[0] = errnoSuccess
}

func exit(_ *instance, stack []uint64) { panic(sys.NewExitError(uint32(stack[0]))) }

// write takes output, and logs it line by line.
func write(i *instance, stack []uint64) {
	if fd := uint32(stack[0]); fd != 1 && fd != 2 {
		stack[0] = errnoBadFile
		return
	}
	written := 0
	vectors := i.memoryAt(stack[1], 8*uint64(min(uint32(stack[2]), 1024)))
	for ; len(vectors) > 0; vectors = vectors[8:] {
		b := i.memoryAt(uint64(binary.LittleEndian.Uint32(vectors)), uint64(binary.LittleEndian.Uint32(vectors[4:])))
		written += len(b)
		i.Write(b)
	}
	binary.LittleEndian.PutUint32(i.memoryAt(stack[3], 4), uint32(written))
	stack[0] = errnoSuccess
}

// Write logs the lines that b completes. It never fails.
func (i *instance) Write(b []byte) (int, error) {
	written := len(b)
	for len(b) > 0 {
		line, rest, complete := bytes.Cut(b, []byte("\n"))
		i.line = append(i.line, line[:min(len(line), maxLine)]...)
		if complete || len(i.line) >= maxLine {
			i.logLine()
		}
		b = rest
	}
	return written, nil
}

// logLine logs a complete line of output. A line from the guest's own logger keeps its level.
func (i *instance) logLine() {
	line := string(i.line)
	message, level, attributes, ok := artefact.LogLine(line)
	hint := i.sandboxHint(line)
	i.line = append(i.line, hint...)
	switch hasSeenMessages := i.shown.Hook != 0; {
	case ok:
		i.hostState.log(level, []byte(message+hint), attributes...)
	case i.panicked != nil || hasSeenMessages && redact.IsPanic(line):
		i.hostState.log(slog.LevelDebug, i.line)
		if len(i.panicked) < maxPanicText {
			i.panicked = append(append(i.panicked, i.line...), ' ')
		}
	default:
		i.hostState.log(slog.LevelInfo, i.line)
	}
	i.line = i.line[:0]
}

// maxPanicText is the size after which no more lines of a panic are added to its error.
const maxPanicText = 512

// withPanic adds what a transform has printed about its panic to the error of that call.
func (i *instance) withPanic(err error) error {
	if i.panicked == nil {
		return err
	}
	text := strings.Join(strings.Fields(strings.ToValidUTF8(i.hostState.redact(string(i.panicked)), "?")), " ")
	return fmt.Errorf("%w: %w", err, redact.Quoting(errors.New(text), "panic"))
}

func clockTime(i *instance, stack []uint64) {
	binary.LittleEndian.PutUint64(i.memoryAt(stack[2], 8), uint64(i.now().UnixNano()))
	stack[0] = errnoSuccess
}

// The sizes and field offsets of poll's subscriptions and events.
const (
	subscriptionSize    = 48
	subscriptionTag     = 8
	subscriptionTimeout = 24
	subscriptionFlags   = 40
	eventSize           = 32
	eventError          = 8
	eventType           = 10
	maxSubscriptions    = 64
)

// poll implements sleeping. It returns at once, and advances the guest's time to the wake-up time. It supports no other
// events.
func poll(i *instance, stack []uint64) {
	count := uint64(min(uint32(stack[2]), maxSubscriptions))
	subscriptions, events := i.memoryAt(stack[0], count*subscriptionSize), i.memoryAt(stack[1], count*eventSize)
	clear(events)
	now := i.now()
	for n := range int(count) {
		subscription, event := subscriptions[n*subscriptionSize:], events[n*eventSize:]
		copy(event[:8], subscription) // user data
		event[eventType] = subscription[subscriptionTag]
		if subscription[subscriptionTag] != 0 { // not a clock
			binary.LittleEndian.PutUint16(event[eventError:], errnoBadFile)
			continue
		}
		timeout := time.Duration(binary.LittleEndian.Uint64(subscription[subscriptionTimeout:]))
		wake := now.Add(timeout)
		if subscription[subscriptionFlags]&1 != 0 {
			wake = time.Unix(0, int64(timeout))
		}
		if wake.After(i.guestTime) {
			i.guestTime = wake
		}
	}
	binary.LittleEndian.PutUint32(i.memoryAt(stack[3], 4), uint32(count))
	stack[0] = errnoSuccess
}

func random(i *instance, stack []uint64) {
	rand.Read(i.memoryAt(stack[0], stack[1])) // never fails
	stack[0] = errnoSuccess
}
