package wasm

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/wasm/fuel"
)

// Estimating, validating and metering a large module take longer than loading its compiled code. So their results are
// kept beside that code, and are trusted like it. Limits and grants can change, and are checked at every start.

// minCachedModule is the size in bytes from which that saves noticeable time.
const minCachedModule = 256 << 10

// meteredModule is what the checks of a module's code have produced. Its file has a line of JSON, the sliced module,
// and a CRC-32 of both.
type meteredModule struct {
	Program string // that has made it; another one may meter differently
	Sum     string // of the original
	Cost    fuel.Cost
	sliced  []byte
}

// thisProgram tells the running program from other builds, including those of the same version. It is "" if unknown.
var thisProgram = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	file, err := os.Stat(path)
	if err != nil {
		return ""
	}
	return fmt.Sprint(buildinfo.Current(), file.Size(), file.ModTime().UnixNano())
})

func (m *meteredModule) encode() []byte {
	line, _ := json.Marshal(m) // it has only strings and integers
	content := append(append(line, '\n'), m.sliced...)
	return binary.LittleEndian.AppendUint32(content, crc32.ChecksumIEEE(content))
}

// decodeMetered returns nil for damaged content.
func decodeMetered(content []byte) *meteredModule {
	end := len(content) - crc32.Size
	if end < 0 || binary.LittleEndian.Uint32(content[end:]) != crc32.ChecksumIEEE(content[:end]) {
		return nil
	}
	line, sliced, _ := bytes.Cut(content[:end], []byte("\n"))
	m := &meteredModule{sliced: sliced}
	if json.Unmarshal(line, m) != nil {
		return nil
	}
	return m
}

func (g *guest) meteredPath() string {
	return filepath.Join(g.cacheDir(), fmt.Sprintf("metered-%x", g.sum[:]))
}

// readMetered returns what an earlier start of this program has kept of a module, or nil.
func (g *guest) readMetered() *meteredModule {
	if g.cache == "" {
		return nil
	}
	content, _ := os.ReadFile(g.meteredPath()) // without it the module is checked again
	m := decodeMetered(content)
	if m == nil || m.Program != thisProgram() || m.Sum != g.sum.String() {
		return nil
	}
	return m
}

// keepMetered writes the file for readMetered. The caller holds the folder of the cache.
func (g *guest) keepMetered() {
	if g.meteredBytes == nil || len(g.sliced) < minCachedModule || g.sum == (artefact.Sum{}) || thisProgram() == "" {
		return
	}
	m := meteredModule{Program: thisProgram(), Sum: g.sum.String(), Cost: g.cost, sliced: g.sliced}
	_ = fsync.WriteShared(g.meteredPath(), m.encode()) // a failure costs the next start only time
}

// estimate is [fuel.Estimate] for the module. Only a refusal is computed again, for its message.
func (m *meteredModule) estimate(module []byte, limit int64) (fuel.Cost, error) {
	if m.Cost.Peak() > limit {
		return fuel.Estimate(module, limit)
	}
	return m.Cost, nil
}
