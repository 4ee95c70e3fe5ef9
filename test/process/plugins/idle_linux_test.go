//go:build integration

package plugins

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

// spent is how long processes have had a processor since they were started.
func spent(t *testing.T, pids []int) time.Duration {
	t.Helper()
	var all time.Duration
	for _, pid := range pids {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			t.Fatal(err)
		}
		for _, thread := range threads {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/schedstat", pid, thread.Name()))
			var running time.Duration
			if err == nil { // else the thread has ended
				_, err = fmt.Sscan(string(text), &running)
			}
			if err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
			all += running
		}
	}
	return all
}

// Ten plugins that nobody uses take less than a hundredth of one processor, together with their broker.
func TestIdlePlugins(t *testing.T) {
	t.Parallel()
	var row []string
	for i := range 10 {
		place := stampers["process"](t)
		if i%2 == 1 {
			place = stampers["wasm"](t)
		}
		row = append(row, fmt.Sprintf(`{ name: stamp-%d, %s, config: { version: 1 }, on: publish, subjects: "a.>" }`, i, place))
	}
	s := server.Start(t, server.Options{
		Config:  "transforms: [ " + strings.Join(row, ", ") + " ]",
		Timeout: 3 * time.Minute, // with the race detector, loading the modules takes many seconds of CPU
	})
	all := append(children(t, s), s.PID())
	if len(all) != 6 {
		t.Fatalf("there are %d processes", len(all))
	}
	const window = 3 * time.Second
	least := window
	for range 10 { // what they do after they were started comes to an end
		before := spent(t, all)
		time.Sleep(window) // this is what is measured, not waited for
		if least = min(least, spent(t, all)-before); least < window/100 {
			return
		}
	}
	t.Errorf("they take %v of %v", least, window)
}
