package program

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/buildinfo"
)

const name = buildinfo.Name

// printVersion prints the output of -v: the version of Trellis, then the compatible version of nats-server. Called as
// nats-server, the line begins as that program's does, because scripts parse it.
func printVersion(w io.Writer, program string, b buildinfo.Build) {
	if strings.TrimSuffix(filepath.Base(program), ".exe") == "nats-server" {
		fmt.Fprintf(w, "nats-server: v%s - ", broker.NATSVersion)
	}
	fmt.Fprintf(w, "%s: v%s, NATS v%s\n", name, b.Version, broker.NATSVersion)
}
