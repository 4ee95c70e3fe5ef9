package wasm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// A puppet is a module of a hundred bytes that passes each call to the test, through an import that only tests have. It
// compiles at once, and can play any guest, including the interpreter of scripts.

func init() { functions["puppet"] = function{"", types{i32, i32, i32}, types{i32}, pullStrings} }

// The addresses in a puppet's memory.
const (
	puppetRequest  = 4 << 10
	puppetResponse = 512 << 10
	puppetAppeal   = 768 << 10
	puppetVariable = interpreterStack // the only state of an instance
)

var puppetExports = []string{exportBuffer, exportCall, exportTransform, exportBacktrace}

var lastPuppet atomic.Int32

// sized returns bytes after their length.
func sized(parts ...[]byte) []byte {
	content := slices.Concat(parts...)
	return append(binary.AppendUvarint(nil, uint64(len(content))), content...)
}

// sectionOf returns a section with fewer than 128 items.
func sectionOf(id byte, items ...[]byte) []byte {
	return append([]byte{id}, sized([]byte{byte(len(items))}, slices.Concat(items...))...)
}

// newPuppet returns a module that differs from all earlier ones, and its number. Each of its functions calls the
// import, and traps if that returns 0.
func newPuppet() (module []byte, number int) {
	number = int(lastPuppet.Add(1))
	exports := [][]byte{append(sized([]byte(exportMemory)), 2, 0)}
	var signatures, bodies [][]byte
	for k, name := range puppetExports {
		signatures = append(signatures, []byte{1})
		exports = append(exports, append(sized([]byte(name)), 0, byte(k+1)))
		bodies = append(bodies, sized([]byte{
			0,                                                                     // no locals
			0x41, byte(number) | 0x80, byte(number>>7) | 0x80, byte(number >> 14), // i32.const number
			0x41, byte(k), 0x20, 0, 0x10, 0, // call puppet(number, k, argument)
			0x22, 0, 0x45, 0x04, 0x40, 0x00, 0x0b, // if the result is 0: unreachable
			0x20, 0, 0x0b, // return it
		}))
	}
	signatures, bodies = append(signatures, []byte{2}), append(bodies, sized([]byte{0, 0x0b}))
	exports = append(exports, append(sized([]byte(exportMarker)), 0, byte(len(bodies))))
	return slices.Concat([]byte("\x00asm\x01\x00\x00\x00"),
		sectionOf(1, []byte{0x60, 3, i32, i32, i32, 1, i32}, []byte{0x60, 1, i32, 1, i32}, []byte{0x60, 0, 0}),
		sectionOf(2, slices.Concat(sized([]byte(moduleTrellis)), sized([]byte("puppet")), []byte{0, 0})),
		sectionOf(3, signatures...), sectionOf(5, []byte{0, interpreterStack/pageSize + 1}), sectionOf(7, exports...),
		sectionOf(10, bodies...)), number
}

// puppet is a running instance, as the test sees it during a call.
type puppet struct {
	*instance
	module int // see newPuppet
}

// errTrap makes a puppet trap.
var errTrap = errors.New("trap")

// count increments the instance's variable.
func (p puppet) count() uint32 {
	n, _ := p.memory.ReadUint32Le(puppetVariable)
	p.memory.WriteUint32Le(puppetVariable, n+1)
	return n + 1
}

func (p puppet) grow(bytes int) bool {
	_, grown := p.memory.Grow(uint32(bytes / pageSize))
	return grown
}

// callHost uses the imports with which a guest calls the host.
func (p puppet) callHost(a frame.Appeal) (r frame.Ruling) {
	text := frame.AppendAppeal(nil, &a)
	p.memory.Write(puppetAppeal, text)
	stack := []uint64{puppetAppeal, uint64(len(text))}
	functions["host"].run(p.instance, stack)
	size := stack[0]
	functions["host_fetch"].run(p.instance, []uint64{puppetAppeal})
	if err := frame.ReadRuling(bytes.Clone(p.memoryAt(puppetAppeal, size)), &r); err != nil {
		panic(err)
	}
	return r
}

// stage is the host of a puppet, and says what that does.
type stage struct {
	*conformance.Host
	// call returns the failure of a call, or errTrap. It may be nil.
	call func(p puppet, q *frame.Question, r *frame.Reply) error
	// message returns the reason for rejecting a message, or an error like call.
	message func(p puppet, payload string) (string, error)
	// intercept may answer the call of an export in place of the usual code, with a result other than 0. It may be nil.
	intercept func(p puppet, export string, argument uint32) (result uint32)
	// portions has the number of messages of each call of a transform.
	portions []int

	mu     sync.Mutex
	events []string
}

func newStage() *stage { return &stage{Host: new(conformance.Host)} }

func (s *stage) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

// seen returns and forgets the events.
func (s *stage) seen() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	events := s.events
	s.events = nil
	return events
}

func (s *stage) logged(text string) int { return strings.Count(s.Logged(), text) }

func (*stage) FailureBudget() time.Duration { return time.Second }

func (*stage) Lookup(_ context.Context, bucket, key string) ([]byte, bool, error) {
	if bucket == "down" {
		return nil, false, errors.New("the bucket is down")
	}
	return []byte(bucket + "/" + key), true, nil
}

func (*stage) Increment(_ context.Context, _ string, delta int64, ttl time.Duration) (int64, error) {
	return delta + int64(ttl.Seconds()), nil
}

func (s *stage) own() *stage { return s }

// describing has the *stage of a puppet that is run to describe itself, by its number.
var describing sync.Map

// stageOf returns the stage that is the puppet's host, or is embedded in that.
func stageOf(p puppet) *stage {
	if h, ok := p.hostState.host.(interface{ own() *stage }); ok {
		return h.own()
	}
	if s, ok := describing.Load(p.module); ok {
		return s.(*stage)
	}
	return newStage()
}

// allocate is an intercept that gives each request buffer new memory, so that a request may have any size.
func allocate(p puppet, export string, size uint32) uint32 {
	if export != exportBuffer {
		return 0
	}
	at := p.memory.Size()
	p.grow(int(size) + pageSize)
	return at
}

// fuel returns the budget of the current call, in thousands.
func (p puppet) fuel() int64 { return (p.left() + 500) / 1000 }

// tenant is the payer of a test's modules.
type tenant struct {
	budgets budget.Table
	budget.Payer
}

func newTenant(memory int64) *tenant {
	n := new(tenant)
	n.limit(memory)
	n.Account = n.budgets.Of("A")
	return n
}

func (n *tenant) limit(memory int64) {
	n.budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: memory} })
}

func (n *tenant) used() int64 { return n.budgets.Usage()["A"].Memory }

func (n *tenant) context(t testing.TB) context.Context { return budget.With(t.Context(), n.Payer) }

func pullStrings(i *instance, stack []uint64) {
	p, export, size := puppet{i, int(uint32(stack[0]))}, puppetExports[uint32(stack[1])], stack[2]
	var response []byte
	var err error
	s := stageOf(p)
	if s.intercept != nil {
		stack[0] = uint64(s.intercept(p, export, uint32(size)))
		if stack[0] != 0 {
			return
		}
	}
	switch export {
	case exportBuffer:
		stack[0] = puppetRequest
		return
	case exportBacktrace:
		response = append(binary.LittleEndian.AppendUint32(nil, 5), "stack"...)
	case exportTransform:
		var answer transform.Answer
		texts := strings.Split(string(i.memoryAt(uint64(i.at), size)), "<<")[1:]
		s.mu.Lock()
		s.portions = append(s.portions, len(texts))
		s.mu.Unlock()
		for _, text := range texts {
			var reason string
			payload, _, _ := strings.Cut(text, ">>")
			reason, err = s.message(p, payload)
			if err != nil {
				break
			}
			answer.Reject(reason)
		}
		response = frame.AppendAnswer(nil, &answer, err)
	case exportCall:
		var q frame.Question
		var r frame.Reply
		err = frame.ReadQuestion(bytes.Clone(i.memoryAt(uint64(i.at), size)), &q)
		if err == nil && s.call != nil {
			err = s.call(p, &q, &r)
		}
		r.Failure = err
		response = frame.AppendReply(nil, q.Call, &r)
	}
	i.memory.Write(puppetResponse, response)
	stack[0] = puppetResponse
	if errors.Is(err, errTrap) {
		stack[0] = 0
	}
}

func bubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { elapse(3 * unloadDelay) })
		test(t)
	})
}

func subtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

// elapse lets virtual time pass, and waits for the work that was due.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// want compares two values by their text.
func want(t testing.TB, what string, got, wanted any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		t.Fatalf("%s: got %+v, want %+v", what, got, wanted)
	}
}

// wantError checks that an error has a text in it. The empty text stands for no error.
func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Fatalf("the error is %v, want %q", err, text)
	}
}

var puppetOptions = option.NewTable(option.Text("password").Secret())

const withPassword = `{"password": "hunter2-secret"}`

func settingsOf(t testing.TB, table *option.Table, text string) *option.Settings {
	t.Helper()
	settings, err := conformance.Settings(t, table, text)
	must(t, err)
	return settings
}

func artefactWith(t testing.TB, settings string) *artefact.Artefact {
	return &artefact.Artefact{Name: "test", Settings: settingsOf(t, Runtime{}.Options(), settings)}
}

// writePuppet replaces a file with a new puppet, and returns its number.
func writePuppet(t testing.TB, path string, m artefact.Manifest) int {
	t.Helper()
	module, number := newPuppet()
	module, err := WithManifest(module, m)
	must(t, err)
	must(t, os.WriteFile(path, module, 0o600))
	return number
}

// loadPuppet loads a new puppet from a file, with settings of the runtime.
func loadPuppet(t testing.TB, m artefact.Manifest, settings string) (p *artefact.Plugin, path string, number int) {
	t.Helper()
	a := artefactWith(t, settings)
	a.Location = filepath.Join(t.TempDir(), "puppet.wasm")
	number = writePuppet(t, a.Location, m)
	p, err := Runtime{}.Load(t.Context(), a)
	must(t, err)
	return p, a.Location, number
}

// try transforms a message for each word, and returns the reasons of their results.
func try(ctx context.Context, t transform.Transformer, account, payloads string) (reasons []string, _ error) {
	batch, answer := &transform.Batch{Hook: transform.OnPublish, Account: account}, new(transform.Answer)
	for payload := range strings.FieldsSeq(payloads) {
		batch.Messages = append(batch.Messages, transform.Message{Payload: []byte("<<" + payload + ">>")})
	}
	err := t.Transform(ctx, batch, answer)
	for i := range answer.Answered() {
		reasons = append(reasons, string(answer.Result(i, 0).Reason()))
	}
	return reasons, err
}
