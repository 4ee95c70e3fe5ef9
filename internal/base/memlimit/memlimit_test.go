package memlimit

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/fstest"
)

func files(namesAndTexts ...string) fstest.MapFS {
	root := fstest.MapFS{}
	for i := 0; i < len(namesAndTexts); i += 2 {
		root[namesAndTexts[i]] = &fstest.MapFile{Data: []byte(namesAndTexts[i+1])}
	}
	return root
}

func TestTheLimitOfAContainerIsFound(t *testing.T) {
	t.Parallel()
	const groups, v1, v2 = "proc/self/cgroup", "sys/fs/cgroup/memory/memory.limit_in_bytes", "sys/fs/cgroup/memory.max"
	for name, c := range map[string]struct {
		root fstest.MapFS
		want int64
	}{
		"no groups":              {files(), None},
		"version 2":              {files(groups, "0::/\n", v2, "268435456\n"), 256 << 20},
		"version 2, no limit":    {files(groups, "0::/\n", v2, "max\n"), None},
		"version 1, as the root": {files(groups, "5:cpu:/x\n4:memory,pids:/docker/abc\n", v1, "1024\n"), 1024},
		"version 1, no limit":    {files(groups, "4:memory:/\n", v1, "9223372036854771712\n"), None},
	} {
		if got := containerIn(c.root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestTheLowerOfMemoryHighAndMemoryMaxCounts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		high, max string
		want      int64
	}{{"1024", "max", 1024}, {"1024", "2048", 1024}, {"4096", "2048", 2048}, {"max", "max", None}} {
		root := files("proc/self/cgroup", "0::/slice/unit\n",
			"sys/fs/cgroup/slice/memory.high", c.high, "sys/fs/cgroup/slice/unit/memory.max", c.max)
		if got := containerIn(root); got != c.want {
			t.Errorf("memory.high %s, memory.max %s: got %d, want %d", c.high, c.max, got, c.want)
		}
	}
}

func TestTheLowestLimitAboveAGroupCounts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random, group, want := rand.New(rand.NewPCG(seed, 0)), "", int64(None)
		var all []string
		for level := range 1 + random.IntN(5) {
			group += fmt.Sprint("/g", level)
			limit := 1 + random.Int64N(1<<40)
			want = min(want, limit)
			all = append(all, "sys/fs/cgroup"+group+"/memory.max", fmt.Sprintln(limit))
		}
		if got := containerIn(files(append(all, "proc/self/cgroup", "0::"+group)...)); got != want {
			t.Errorf("seed %d: got %d, want %d", seed, got, want)
		}
	}
}

func FuzzContainerLimit(f *testing.F) {
	f.Add("0::/a/../..\n4:memory:", "-1")
	f.Fuzz(func(t *testing.T, groups, limit string) {
		if got := containerIn(files("proc/self/cgroup", groups, "sys/fs/cgroup/memory.max", limit)); got <= 0 {
			t.Errorf("the limit is %d", got)
		}
	})
}
