package changeover

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// Writer returns the ID of another process that has a block of the source open for writing, or 0. It misses processes
// of other users and containers, and a nats-server that has been idle for long enough to close its files.
func (p *Plan) Writer() (pid int) {
	root, err := abspath.Of(p.Source)
	if err == nil {
		root, err = filepath.EvalSymlinks(root)
	}
	if err != nil {
		return 0
	}
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, link := range links {
		target, err := os.Readlink(link)
		if err != nil || !strings.HasPrefix(target, root+"/") || filepath.Ext(target) != ".blk" {
			continue
		}
		if info, err := os.Lstat(link); err == nil && info.Mode()&0o200 != 0 { // the link shows the open mode
			pid, _ = strconv.Atoi(strings.Split(link, "/")[2])
			return pid
		}
	}
	return 0
}
