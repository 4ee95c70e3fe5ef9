package program

import (
	"cmp"
	"errors"
	"strconv"
	"strings"

	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"github.com/trellismq/trellis/internal/base/namedsignal"
	"github.com/trellismq/trellis/sdk/textfile"
)

// serviceName is the default name of the service.
const serviceName = "nats-server"

// The user-defined service controls.
const (
	controlReopen   svc.Cmd = 128
	controlLameDuck svc.Cmd = 129
)

// words maps the arguments of --signal to service controls.
var words = map[string]svc.Cmd{
	"stop":   svc.Stop,
	"quit":   svc.Stop,
	"reload": svc.ParamChange,
	"reopen": controlReopen,
	"ldm":    controlLameDuck,
}

// deliver signals the server that target selects: a pid or a pid file for a console process, or else the name of a
// service.
func deliver(word, target string) error {
	if pid, found := pidOf(target); found {
		return signalProcess(word, pid)
	}
	return controlService(word, cmp.Or(target, serviceName))
}

// pidOf returns the pid that a target is, or that the file of this name holds.
func pidOf(target string) (pid int, found bool) {
	content, err := textfile.Read(target)
	if err == nil {
		target = strings.TrimSpace(string(content))
	}
	pid, err = strconv.Atoi(target)
	return pid, err == nil && pid > 0
}

func signalProcess(word string, pid int) error {
	if consoleSignal(word) == nil {
		return signalErrorf("unknown signal %q", word)
	}
	err := namedsignal.Send(pid, word)
	switch {
	case errors.Is(err, namedsignal.ErrNoReceiver):
		return signalErrorf("signal %q %d: no server with this pid runs in a console; for a service, give its name",
			word, pid)
	case err != nil:
		return signalErrorf("signal %q %d: %v", word, pid, err)
	}
	return nil
}

func controlService(word, name string) error {
	control, known := words[word]
	if !known {
		return signalErrorf("unknown signal %q", word)
	}
	manager, err := mgr.Connect()
	if err != nil {
		return serviceAccessError(name, err)
	}
	defer manager.Disconnect()
	service, err := manager.OpenService(name)
	if err != nil {
		return serviceAccessError(name, err)
	}
	defer service.Close()
	if _, err := service.Control(control); err != nil {
		return signalErrorf("could not send control=%d: %v", control, err)
	}
	return nil
}

func serviceAccessError(name string, err error) error {
	return signalErrorf("could not access service: %v\n"+
		"%q was taken for the name of a service, because it is neither a pid nor a file that holds one.", err, name)
}
