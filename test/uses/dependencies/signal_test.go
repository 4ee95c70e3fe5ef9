//go:build unix

package dependencies

import (
	"bufio"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestLameDuckSignalCountsWhileThePackagesAreInitialised(t *testing.T) {
	t.Parallel()
	program := server.Command(t, server.Binary(t), "-a", "127.0.0.1", "-p", "-1")
	program.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	log, err := program.StderrPipe()
	must(t, err)
	must(t, program.Start())
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "init github.com/trellismq/trellis/core/config ") {
			break
		}
	}
	must(t, program.Process.Signal(syscall.SIGUSR2))
	rest, _ := io.ReadAll(log) // it ends with the program
	if err := program.Wait(); err != nil || !strings.Contains(string(rest), "lame duck") {
		t.Errorf("the server has not stopped in lame duck mode: %v", err)
	}
}
