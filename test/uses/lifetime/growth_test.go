//go:build integration

package lifetime

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// heapNoise is by how many bytes the heap may differ for pools, buffers and timers.
const heapNoise = 128 << 10

var anonymousCode = regexp.MustCompile(`(?m)^(\w+)-(\w+) r-xp 0+ 00:00 0 *$`)

// holdings returns what the process holds, by kind. Mappings and descriptors are counted only on Linux.
func (s *site) holdings() map[string]int {
	held := map[string]int{"metric series": strings.Count(s.metrics(), "\ngnatsd_")}
	held["budgets"] = len(wiring.HostOf(s.Node().Host()).Budgets().Usage())
	runtime.GC()
	runtime.GC() // pools survive one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	if testsize.MeasuresMemory() {
		held["heap"] = int(stats.HeapAlloc) - len(strings.Join(s.Log.Lines(), ""))
	}
	held["goroutines"] = runtime.NumGoroutine()
	descriptors, _ := os.ReadDir("/proc/self/fd")
	held["descriptors"] = len(descriptors)
	mappings, _ := os.ReadFile("/proc/self/maps")
	for _, m := range anonymousCode.FindAllStringSubmatch(string(mappings), -1) {
		from, _ := strconv.ParseUint(m[1], 16, 64)
		to, _ := strconv.ParseUint(m[2], 16, 64)
		held["mapped code"] += int(to - from)
	}
	return held
}

// expectNoGrowth lets n things pass, and then ten times as many. kept is the bytes that stay for each on purpose. pass
// gets a new name each time; if that becomes an account, the server must forget it.
func (s *site) expectNoGrowth(n, kept int, prefix string, pass func(name string)) {
	n *= testsize.Pick(1, 10)
	wave := func(number int) {
		var names []string
		for i := range n {
			names = append(names, fmt.Sprint(prefix, number*n+i))
			pass(names[i])
		}
		s.awaitForgotten(names...)
	}
	wave(0)
	before := s.holdings()
	for number := range 10 {
		wave(number + 1)
	}
	// Shared workers and event loops start on demand.
	allowed := map[string]int{"heap": heapNoise + 10*n*kept, "goroutines": 4, "descriptors": 4}
	poll.Until(s.t, func() error {
		s.awaitForgotten()
		after := s.holdings()
		for kind := range after {
			if after[kind] > before[kind]+allowed[kind] {
				return fmt.Errorf("%s has grown: %v after %d, and %v after %d more", kind, before, n, after, 10*n)
			}
		}
		return nil
	})
}

//nolint:paralleltest // it measures the process
func TestAccountsLeaveNothingInTheOperatorsTransforms(t *testing.T) {
	for _, source := range []struct{ name, config, prefix string }{
		{"template", fromTemplate, "c-"}, {"plugin", fromPlugin, "p-"}, {"mutual imports", fromPlugin, "left-"},
	} {
		for name, place := range probes {
			t.Run(source.name+"/"+name, func(t *testing.T) {
				if source.name != "template" && name != "compiled in" {
					testsize.ExtendedOnly(t)
				}
				s := start(t, source.config+transform("probe", place(t), `ask: "svc"`))
				s.expectNoGrowth(4, 0, source.prefix, func(account string) {
					s.expect(account, "call.ask", "svc", "no responders")
				})
			})
		}
	}
}

//nolint:paralleltest // it measures the process
func TestAccountsLeaveNoExpiredCounters(t *testing.T) {
	const source = `export default (m, ctx) => {
  for (let i = 0; i < 20; i++) ctx.increment("k".repeat(1000) + i, 1, 5000);
}`
	s := start(t, fromTemplate+transform("quota", sandboxed("script", scriptPath(t, source)), "counters: true"))
	s.expectNoGrowth(2, 0, "c-", func(account string) { s.expect(account, "call.any", "passed", "passed") })
}

// deployable returns code for site.deploy, by runtime. It differs for each name, as far as the runtime allows.
var deployable = map[string]func(t *testing.T, name string) string{
	"compiled in": func(*testing.T, string) string { return "identity" },
	"script": func(t *testing.T, name string) string {
		return scriptPath(t, fmt.Sprintf("export default m => ({ text: %q })", name))
	},
	"module": func(t *testing.T, name string) string { return variantOf(t, "count", name) },
}

// variantOf returns the path of a module with a custom section, which gives it its own digest and a noticeable size.
func variantOf(t *testing.T, original, name string) string {
	module, err := os.ReadFile(modulePath(t, original))
	must(t, err)
	section := slices.Concat([]byte{byte(len(name))}, []byte(name), make([]byte, heapNoise))
	module = binary.AppendUvarint(append(module, 0), uint64(len(section)))
	path := filepath.Join(t.TempDir(), "variant.wasm")
	must(t, os.WriteFile(path, append(module, section...), 0o600))
	return path
}

// growCommitBuffers makes the file store's two buffers large enough for a module. They take turns, so the first
// deployments might grow only one of them.
func (s *site) growCommitBuffers() {
	nc := s.as("app")
	defer nc.Close()
	js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
	must(s.t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "LARGE"})
	must(s.t, err)
	for range 6 {
		_, err := js.Publish("LARGE", make([]byte, heapNoise))
		must(s.t, err)
	}
	must(s.t, js.DeleteStream("LARGE"))
}

// recordBytes covers a tombstone, an entry of a history, or the log lines of a plugin. Their numbers are limited.
const recordBytes = 4 << 10

//nolint:paralleltest // it measures the process
func TestRemovedTenantsAndReplacedVersionsLeaveNothing(t *testing.T) {
	for name, code := range deployable {
		t.Run("tenant/"+name, func(t *testing.T) {
			s := start(t, fromTemplate)
			s.growCommitBuffers()
			s.expectNoGrowth(2, recordBytes, "c-", func(account string) {
				must(t, s.deploy(account, code(t, account)))
				s.call(account, "call.any", "")
				if strings.HasSuffix(account, "1") { // either may end first
					s.awaitForgotten(account)
				}
				s.removeAll(account)
			})
		})
		t.Run("version/"+name, func(t *testing.T) {
			testsize.ExtendedOnly(t)
			s := start(t, fromTemplate)
			s.growCommitBuffers()
			s.expectNoGrowth(3, recordBytes, "v", func(version string) {
				must(t, s.deploy("sys", code(t, version)))
				s.call("app", "call.any", "")
			})
		})
	}
}

//nolint:paralleltest // it measures the process
func TestRenamedTransformsLeaveNothing(t *testing.T) {
	for name, place := range probes {
		t.Run(name, func(t *testing.T) {
			if name == "process" {
				testsize.ExtendedOnly(t)
			}
			s := start(t, "")
			s.expectNoGrowth(2, recordBytes, "name", func(renamed string) {
				code := place(t)
				if name == "module" {
					code = sandboxed("wasm", variantOf(t, "services", renamed))
				}
				s.Settings.Config = s.base + transform(renamed, code, "counters: true")
				s.Reload()
				s.expect("app", "call.increment", "n", "1")
			})
		})
	}
}
