package program

import (
	"context"
	"fmt"
	"os"
	"syscall"

	"github.com/trellismq/trellis/cmd/program/internal/earlysignal"
	"github.com/trellismq/trellis/internal/base/namedsignal"
	"github.com/trellismq/trellis/plugins/module"
)

// consoleWords are the arguments of --signal for a console process. Of those that are pending together, "ldm" must be
// handled before "term".
var consoleWords = []string{"ldm", "reload", "reopen", "term", "quit", "stop"}

// consoleSignal returns the signal that an argument of --signal stands for, or nil.
func consoleSignal(word string) os.Signal {
	if word == "term" {
		return syscall.SIGTERM
	}
	if command, known := words[word]; known {
		return control(command)
	}
	return nil
}

// runInConsole runs the program as a process that is no service. It adds what --signal sends to the process's signals.
func runInConsole(p Process, modules []module.Module) int {
	signals := make(chan os.Signal, earlysignal.Pending)
	err := namedsignal.Notify(consoleWords, func(word string) { signals <- consoleSignal(word) })
	if err != nil {
		fmt.Fprintf(p.Stderr, "%s: --signal cannot reach this process: %v\n", name, err)
		return Run(context.Background(), p, modules...)
	}
	fromSystem := p.Signals
	go func() {
		for s := range fromSystem {
			signals <- s
		}
	}()
	p.Signals = signals
	return Run(context.Background(), p, modules...)
}
