package logging

import (
	"fmt"

	"golang.org/x/sys/windows/svc/eventlog"
)

const (
	// eventID is the ID of all events.
	eventID = 1
	// maxEvent bounds the text of an event, in characters; the system takes 31839.
	maxEvent = 30000
)

// eventLog writes to the event log of this machine.
type eventLog struct {
	log     *eventlog.Log
	pending []event
}

type event struct {
	level level
	text  string
}

// openSystemLog opens the event log, with the name of the process as the source.
func openSystemLog(p Process) (destination, error) {
	log, err := eventlog.Open(p.Name)
	if err != nil {
		return nil, fmt.Errorf("could not open event log: %w", err)
	}
	return &eventLog{log: log}, nil
}

func (l *eventLog) add(e entry, _ formatter) {
	text := fmt.Sprintf("[%s]: %s", levels[e.level].name, e.escapedText(maxEvent))
	l.pending = append(l.pending, event{e.level, text})
}

func (l *eventLog) flush() error {
	for len(l.pending) > 0 {
		if err := l.report(l.pending[0]); err != nil {
			return err
		}
		l.pending = l.pending[1:]
	}
	return nil
}

func (l *eventLog) report(e event) error {
	switch e.level {
	case levelError, levelFatal:
		return l.log.Error(eventID, e.text)
	case levelWarn:
		return l.log.Warning(eventID, e.text)
	}
	return l.log.Info(eventID, e.text)
}

func (l *eventLog) reopen() error { return errNoFile }

func (l *eventLog) close() error { return l.log.Close() }
