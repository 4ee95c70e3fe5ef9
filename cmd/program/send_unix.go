//go:build unix

package program

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/trellismq/trellis/sdk/textfile"
)

// words maps the arguments of --signal to signals.
var words = map[string]syscall.Signal{
	"stop":   syscall.SIGKILL,
	"quit":   syscall.SIGINT,
	"term":   syscall.SIGTERM,
	"reopen": syscall.SIGUSR1,
	"ldm":    syscall.SIGUSR2,
	"reload": syscall.SIGHUP,
}

// deliver signals the processes that target selects: a pid, a pid file, a pid prefix followed by "*", or "" for the
// only running server.
func deliver(word, target string) error {
	pids, err := processes(target)
	if err != nil {
		return err
	}
	signal, known := words[word]
	if !known {
		return signalErrorf("unknown signal %q", word)
	}
	var failures strings.Builder
	for _, pid := range pids {
		if err := syscall.Kill(pid, signal); err != nil {
			failures.WriteString("\nsignal " + strconv.Quote(word) + " " + strconv.Itoa(pid) + ": " + err.Error())
		}
	}
	if failures.Len() > 0 {
		return &signalError{failures.String()}
	}
	return nil
}

// processes returns the pids that a target selects.
func processes(target string) ([]int, error) {
	if content, err := textfile.Read(target); err == nil {
		pid := strings.TrimSpace(string(content))
		if pid == "" { // which would select any running server
			return nil, signalErrorf("the pid file %s is empty", target)
		}
		target = pid
	}
	prefix, several := strings.CutSuffix(target, "*")
	if prefix != "" {
		// kill treats 0 and negative pids as process groups.
		pid, err := strconv.Atoi(prefix)
		if err != nil || pid <= 0 {
			return nil, signalErrorf("invalid pid: %s", prefix)
		}
		if !several {
			return []int{pid}, nil
		}
	}
	name, err := os.Executable()
	if err != nil {
		return nil, errNoProcessList
	}
	name = filepath.Base(name)
	pids, err := siblings(name)
	pids = slices.DeleteFunc(pids, runsCommand)
	switch {
	case err != nil:
		return nil, err
	case len(pids) == 0:
		return nil, signalErrorf("no %s processes running", name)
	case several:
		return slices.DeleteFunc(pids, func(pid int) bool { return !strings.HasPrefix(strconv.Itoa(pid), prefix) }), nil
	case len(pids) > 1:
		var text strings.Builder
		text.WriteString("multiple " + name + " processes running:")
		for _, pid := range pids {
			text.WriteString("\n" + strconv.Itoa(pid))
		}
		return nil, &signalError{text.String()}
	}
	return pids, nil
}

// runsCommand reports whether a process of this program is no server, such as a plugin or a subscriber.
func runsCommand(pid int) bool {
	args := argumentsOf(pid)
	if len(args) == 0 || args[0] == "account-server" { // which handles signals too
		return false
	}
	return args[0] != "" && !strings.HasPrefix(args[0], "-")
}

var errNoProcessList = signalErrorf("unable to resolve pid, try providing one")
