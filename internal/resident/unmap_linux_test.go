package resident

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

const path = "/opt/my broker/trellis"

func mapping(r addressRange, permissions, file string, anonymous, swap int) string {
	return fmt.Sprintf("%08x-%08x %s 00000000 fe:00 42      %s\nRss:  64 kB\nAnonymous:  %d kB\nSwap:  %d kB\n"+
		"SwapPss:  0 kB\nVmFlags: rd mr\n", r.start, r.end, permissions, file, anonymous, swap)
}

func TestOnlyUnmodifiedReadOnlyMappingsOfTheFileAreChosen(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	var smaps strings.Builder
	var want []addressRange
	for i := range uintptr(1000) {
		r := addressRange{(i + 1) << 16, (i + 2) << 16}
		permissions := []string{"r--p", "r-xp", "rw-p", "r--s", "---p"}[random.IntN(5)]
		file := []string{path, path, "", "/usr" + path, path + " (deleted)"}[random.IntN(5)]
		anonymous, swap := 40*random.IntN(2), 40*random.IntN(2)
		smaps.WriteString(mapping(r, permissions, file, anonymous, swap))
		if (permissions == "r--p" || permissions == "r-xp") && file == path && anonymous+swap == 0 {
			want = append(want, r)
		}
	}
	if got := cleanMappings(smaps.String(), path); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func FuzzCleanMappings(f *testing.F) {
	f.Add(mapping(addressRange{0x400000, 0x500000}, "r-xp", path, 0, 0))
	f.Fuzz(func(t *testing.T, smaps string) {
		for _, r := range cleanMappings(smaps, path) {
			if r.start >= r.end || !strings.Contains(smaps, path) {
				t.Errorf("chose %x", r)
			}
		}
	})
}

func residentFileKB(t *testing.T) (kb int) {
	status, err := os.ReadFile("/proc/self/smaps_rollup")
	if err != nil {
		t.Skip("NOT TESTED:", err)
	}
	var anonymous int
	for line := range strings.Lines(string(status)) {
		_, _ = fmt.Sscanf(line, "Rss: %d", &kb) // other lines do not match
		_, _ = fmt.Sscanf(line, "Anonymous: %d", &anonymous)
	}
	return kb - anonymous
}

// table lies in the executable's read-only data. Only the test below reads it.
const (
	line  = "................................................................"
	page  = line + line + line + line + line + line + line + line
	block = page + page + page + page + page + page + page + page + page + page + page + page
	chunk = block + block + block + block + block + block + block + block + block + block + block + block
	table = chunk + chunk + chunk + chunk + chunk + chunk + chunk + chunk + chunk + chunk + chunk + chunk
)

func TestUnmappedPagesLeaveTheResidentSetAndStayReadable(t *testing.T) {
	dots := strings.Count(table, ".")
	before := residentFileKB(t)
	UnmapExecutable()
	if after := residentFileKB(t); after >= before {
		t.Errorf("%d kB of files are resident, before %d kB", after, before)
	}
	if again := strings.Count(table, "."); dots != len(table) || again != dots {
		t.Errorf("counted %d and then %d of %d bytes", dots, again, len(table))
	}
}
