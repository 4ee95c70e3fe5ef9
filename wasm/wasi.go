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

// What functions of WASI return.
const (
	errnoSuccess = 0
	errnoBadFile = 8
	errnoNoSys   = 52
)

// wasiFunctions are what guests whose language has a runtime of its own, such as Go, need to start: all else answers that it is not there.
// There are no arguments, no files, and one variable in the environment; output goes to the log; time passes only when the guest sleeps, unless it
// was granted a clock.
var wasiFunctions = map[string]function{
	"args_sizes_get":    {parameters: types{i32, i32}, results: types{i32}, run: nothingToGet},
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

// aboutFiles reports whether a function is about files, and so the runtime's own when a folder is granted.
func aboutFiles(name string) bool {
	return wasiFunctions[name].run == nil || name == "fd_prestat_get" || name == "fd_write"
}

func succeed(_ *instance, stack []uint64) { stack[0] = errnoSuccess }

func badFile(_ *instance, stack []uint64) { stack[0] = errnoBadFile }

// nothingToGet answers how many strings there are, and how long they are together.
func nothingToGet(i *instance, stack []uint64) {
	clear(i.piece(stack[0], 4))
	clear(i.piece(stack[1], 4))
	stack[0] = errnoSuccess
}

// variable is the environment of a guest. Go's collector has to know how much memory there is: it would let the heap grow to twice what is
// in use, and a store end that has filled half of its memory. A quarter is left to what the collector does not count.
func (i *instance) variable() string {
	return fmt.Sprintf("GOMEMLIMIT=%d\x00", i.program.limits.memory/4*3)
}

func environmentSize(i *instance, stack []uint64) {
	binary.LittleEndian.PutUint32(i.piece(stack[0], 4), 1)
	binary.LittleEndian.PutUint32(i.piece(stack[1], 4), uint32(len(i.variable())))
	stack[0] = errnoSuccess
}

func environment(i *instance, stack []uint64) {
	v := i.variable()
	binary.LittleEndian.PutUint32(i.piece(stack[0], 4), uint32(stack[1]))
	copy(i.piece(stack[1], uint64(len(v))), v)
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
	vectors := i.piece(stack[1], 8*uint64(min(uint32(stack[2]), 1024)))
	for ; len(vectors) > 0; vectors = vectors[8:] {
		b := i.piece(uint64(binary.LittleEndian.Uint32(vectors)), uint64(binary.LittleEndian.Uint32(vectors[4:])))
		written += len(b)
		i.Write(b)
	}
	binary.LittleEndian.PutUint32(i.piece(stack[3], 4), uint32(written))
	stack[0] = errnoSuccess
}

// Write logs the lines that are complete with b. It never fails.
func (i *instance) Write(b []byte) (int, error) {
	written := len(b)
	for len(b) > 0 {
		line, rest, complete := bytes.Cut(b, []byte("\n"))
		i.line = append(i.line, line[:min(len(line), maxLine)]...)
		if complete || len(i.line) >= maxLine {
			i.say()
		}
		b = rest
	}
	return written, nil
}

// say logs the line that is complete, one that the guest's own log has written with its level.
func (i *instance) say() {
	message, level, attributes, ok := artefact.LogLine(string(i.line))
	switch hasSeenMessages := i.shown.Hook != 0; {
	case ok:
		i.seat.log(level, []byte(message), attributes...)
	case i.panicked != nil || hasSeenMessages && redact.IsPanic(string(i.line)):
		i.seat.log(slog.LevelDebug, i.line)
		if len(i.panicked) < maxPanicText {
			i.panicked = append(append(i.panicked, i.line...), ' ')
		}
	default:
		i.seat.log(slog.LevelInfo, i.line)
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
	text := strings.Join(strings.Fields(strings.ToValidUTF8(i.seat.redact(string(i.panicked)), "?")), " ")
	return fmt.Errorf("%w: %w", err, redact.Quoting(errors.New(text), "panic"))
}

func clockTime(i *instance, stack []uint64) {
	binary.LittleEndian.PutUint64(i.piece(stack[2], 8), uint64(i.now().UnixNano()))
	stack[0] = errnoSuccess
}

// Sizes of what poll takes and returns, and where in them things are.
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

// poll is how a guest sleeps. It goes on at once, at the time when it wanted to wake up; nothing else can happen to it.
func poll(i *instance, stack []uint64) {
	count := uint64(min(uint32(stack[2]), maxSubscriptions))
	subscriptions, events := i.piece(stack[0], count*subscriptionSize), i.piece(stack[1], count*eventSize)
	clear(events)
	now := i.now()
	for n := range int(count) {
		subscription, event := subscriptions[n*subscriptionSize:], events[n*eventSize:]
		copy(event[:8], subscription) // its name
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
		if wake.After(i.moment) {
			i.moment = wake
		}
	}
	binary.LittleEndian.PutUint32(i.piece(stack[3], 4), uint32(count))
	stack[0] = errnoSuccess
}

func random(i *instance, stack []uint64) {
	rand.Read(i.piece(stack[0], stack[1])) // never fails
	stack[0] = errnoSuccess
}
