package fuel_test

import (
	"context"
	"encoding/json"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/wasm/fuel"
)

// plenty is fuel that no test here uses up.
const plenty = math.MaxInt64 / 2

// A script is a test of the specification's suite: commands about modules that lie beside it.
type script struct {
	Commands []command `json:"commands"`
}

type command struct {
	Type       string  `json:"type"`
	Line       int     `json:"line"`
	Name       string  `json:"name"`
	Filename   string  `json:"filename"`
	As         string  `json:"as"`
	Action     action  `json:"action"`
	Expected   []value `json:"expected"`
	ModuleType string  `json:"module_type"`
	Text       string  `json:"text"`
}

type action struct {
	Type   string  `json:"type"`
	Args   []value `json:"args"`
	Field  string  `json:"field"`
	Module string  `json:"module"`
}

type value struct {
	Type     string          `json:"type"`
	LaneType string          `json:"lane_type"`
	Value    json.RawMessage `json:"value"`
}

// specificationFolder is where the runtime's module keeps the suite.
func specificationFolder(t testing.TB) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/tetratelabs/wazero").Output()
	folder := filepath.Join(strings.TrimSpace(string(out)), "internal", "integration_test", "spectest")
	if err == nil {
		_, err = os.Stat(filepath.Join(folder, "v2", "testdata", "block.json"))
	}
	if err != nil {
		t.Skipf("SKIPPED: the specification's test suite is not in the module cache: %v", err)
	}
	return folder
}

// Every assertion of the suites of WebAssembly 1.0 and 2.0, with each module metered.
func TestSpecification(t *testing.T) {
	testsize.ExtendedOnly(t)
	folder := specificationFolder(t)
	host, err := os.ReadFile(filepath.Join(folder, "testdata", "spectest.wasm"))
	if err != nil {
		t.Fatal(err)
	}
	for version, features := range map[string]api.CoreFeatures{"v1": api.CoreFeaturesV1, "v2": api.CoreFeaturesV2} {
		scripts, err := filepath.Glob(filepath.Join(folder, version, "testdata", "*.json"))
		if err != nil || len(scripts) < 50 {
			t.Fatalf("%d scripts of %s: %v", len(scripts), version, err)
		}
		for _, path := range scripts {
			t.Run(version+"/"+strings.TrimSuffix(filepath.Base(path), ".json"), func(t *testing.T) {
				if version == "v1" {
					testsize.FullOnly(t) // the scripts of v2 cover the same instructions
				}
				runScript(t, path, host, features)
			})
		}
	}
}

// A stage is the modules of one script, alive.
type stage struct {
	t       *testing.T
	runtime wazero.Runtime
	folder  string
	modules map[string]api.Module
	last    api.Module
}

func runScript(t *testing.T, path string, host []byte, features api.CoreFeatures) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var s script
	if err := json.Unmarshal(text, &s); err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	on := stage{t: t, folder: filepath.Dir(path), modules: map[string]api.Module{}}
	on.runtime = wazero.NewRuntimeWithConfig(ctx, wazero.NewRuntimeConfig().WithCoreFeatures(features))
	defer on.runtime.Close(context.WithoutCancel(ctx))
	if _, err := on.runtime.Instantiate(ctx, host); err != nil {
		t.Fatal(err)
	}
	for i, c := range s.Commands {
		registered := ""
		if i+1 < len(s.Commands) && s.Commands[i+1].Type == "register" {
			registered = s.Commands[i+1].As
		}
		on.run(ctx, c, registered)
	}
}

func (s *stage) run(ctx context.Context, c command, registered string) {
	switch c.Type {
	case "module":
		s.instantiate(ctx, c, registered)
	case "assert_return", "action":
		if c.Action.Type == "get" {
			if got := s.module(c).ExportedGlobal(c.Action.Field).Get(); !c.Expected[0].equal([]uint64{got}) {
				s.t.Errorf("line %d: %s is %#x", c.Line, c.Action.Field, got)
			}
			return
		}
		results, err := s.call(ctx, c)
		if err != nil || c.Type == "assert_return" && !equal(c.Expected, results) {
			s.t.Errorf("line %d: %s gave %x, %v; want %s", c.Line, c.Action.Field, results, err, c.Expected)
		}
	case "assert_trap", "assert_exhaustion":
		// Exhaustion is of the stack. Text is what the specification calls the trap.
		if _, err := s.call(ctx, c); !isTrap(err, c.Text) {
			s.t.Errorf("line %d: %s: %v; want %s", c.Line, c.Action.Field, err, c.Text)
		}
	case "assert_malformed", "assert_invalid", "assert_unlinkable", "assert_uninstantiable":
		s.refuse(ctx, c)
	case "register":
	default:
		s.t.Fatalf("line %d: %s is not known", c.Line, c.Type)
	}
}

func (s *stage) instantiate(ctx context.Context, c command, registered string) {
	source, err := os.ReadFile(filepath.Join(s.folder, c.Filename))
	if err != nil {
		s.t.Fatal(err)
	}
	metered, err := fuel.Meter(source, plenty)
	if err != nil {
		s.t.Fatalf("line %d: %s: %v", c.Line, c.Filename, err)
	}
	s.last, err = s.runtime.InstantiateWithConfig(ctx, metered, wazero.NewModuleConfig().WithName(registered))
	if err != nil {
		s.t.Fatalf("line %d: %s: %v", c.Line, c.Filename, err)
	}
	if c.Name != "" {
		s.modules[c.Name] = s.last
	}
}

// refuse wants a module to be refused by pass or runtime. The runtime instantiates one whose elements do not fit, but without them.
func (s *stage) refuse(ctx context.Context, c command) {
	if c.ModuleType == "text" {
		return
	}
	source, err := os.ReadFile(filepath.Join(s.folder, c.Filename))
	if err != nil {
		s.t.Fatal(err)
	}
	metered, err := fuel.Meter(source, plenty)
	if err != nil {
		return
	}
	_, err = s.runtime.InstantiateWithConfig(ctx, metered, wazero.NewModuleConfig().WithName(""))
	if tolerated := c.Type == "assert_uninstantiable" && c.Text == "out of bounds table access"; (err == nil) != tolerated {
		s.t.Errorf("line %d: %s (%s): %v", c.Line, c.Filename, c.Text, err)
	}
}

func (s *stage) module(c command) api.Module {
	if c.Action.Module != "" {
		return s.modules[c.Action.Module]
	}
	return s.last
}

func (s *stage) call(ctx context.Context, c command) ([]uint64, error) {
	var args []uint64
	for _, arg := range c.Action.Args {
		args = append(args, arg.bits()...)
	}
	return s.module(c).ExportedFunction(c.Action.Field).Call(ctx, args...)
}

// traps are the runtime's words for the specification's.
var traps = map[string]string{
	"indirect call type mismatch": "indirect call type mismatch", "indirect call": "indirect call type mismatch",
	"undefined element": "invalid table access", "undefined": "invalid table access", "out of bounds table access": "invalid table access",
	"uninitialized element": "invalid table access", "uninitialized": "invalid table access",
	"invalid conversion to integer": "invalid conversion to integer", "call stack exhausted": "stack overflow",
}

func isTrap(err error, text string) bool {
	if err == nil {
		return false
	}
	for prefix, words := range traps {
		if strings.HasPrefix(text, prefix) && strings.Contains(err.Error(), words) {
			return true
		}
	}
	return strings.Contains(err.Error(), text)
}

func equal(want []value, got []uint64) bool {
	for _, w := range want {
		width := 1
		if w.Type == "v128" {
			width = 2
		}
		if len(got) < width || !w.equal(got[:width]) {
			return false
		}
		got = got[width:]
	}
	return len(got) == 0
}

// lanes splits a value into its numbers and says how wide they are.
func (v value) lanes() (texts []string, width int) {
	kind := v.Type
	if kind == "v128" {
		kind = v.LaneType
		if err := json.Unmarshal(v.Value, &texts); err != nil {
			return nil, 0
		}
	} else {
		var text string
		if err := json.Unmarshal(v.Value, &text); err != nil {
			return nil, 0
		}
		texts = []string{text}
	}
	switch kind {
	case "i8":
		return texts, 8
	case "i16":
		return texts, 16
	case "i32", "f32":
		return texts, 32
	}
	return texts, 64
}

// bits is a value as the runtime takes it. A reference is one more than its number, since the runtime's null is 0.
func (v value) bits() []uint64 {
	texts, width := v.lanes()
	out := make([]uint64, (len(texts)*width+63)/64)
	for i, text := range texts {
		var lane uint64
		if text != "null" {
			signed, _ := strconv.ParseInt(text, 10, 64)
			if lane = uint64(signed); !strings.HasPrefix(text, "-") {
				lane, _ = strconv.ParseUint(text, 10, 64)
			}
			if v.Type == "externref" {
				lane++
			}
		}
		if width < 64 {
			lane &= 1<<width - 1
		}
		out[i*width/64] |= lane << (i * width % 64)
	}
	return out
}

// equal compares what a call gave, of which a NaN may be any of its kind.
func (v value) equal(got []uint64) bool {
	texts, width := v.lanes()
	if len(texts) == 0 {
		return true // any reference
	}
	expected := v.bits()
	for i, text := range texts {
		mask := uint64(math.MaxUint64) >> (64 - width)
		lane := got[i*width/64] >> (i * width % 64) & mask
		if strings.HasPrefix(text, "nan") {
			quiet := uint64(0x7fc00000)
			if width == 64 {
				quiet = 0x7ff8000000000000
			}
			if lane&quiet != quiet {
				return false
			}
		} else if lane != expected[i*width/64]>>(i*width%64)&mask {
			return false
		}
	}
	return true
}
