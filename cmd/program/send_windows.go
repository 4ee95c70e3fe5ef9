package program

import (
	"cmp"

	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"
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

// deliver sends a control to the service named target.
func deliver(word, target string) error {
	control, known := words[word]
	if !known {
		return signalErrorf("unknown signal %q", word)
	}
	manager, err := mgr.Connect()
	if err != nil {
		return err
	}
	defer manager.Disconnect()
	service, err := manager.OpenService(cmp.Or(target, serviceName))
	if err != nil {
		return signalErrorf("could not access service: %v", err)
	}
	defer service.Close()
	if _, err := service.Control(control); err != nil {
		return signalErrorf("could not send control=%d: %v", control, err)
	}
	return nil
}
