package node

import (
	"fmt"
	"sync/atomic"
)

// redactedLog keeps the texts of ${file:PATH} references out of errors and warnings. Some options are first used long
// after the start, such as the path of a leaf node's credentials.
type redactedLog struct {
	Logger
	current *atomic.Pointer[loadedOptions]
}

// Errorf logs an error.
func (l redactedLog) Errorf(format string, args ...any) { l.log(l.Logger.Errorf, format, args) }

// Warnf logs a warning.
func (l redactedLog) Warnf(format string, args ...any) { l.log(l.Logger.Warnf, format, args) }

func (l redactedLog) log(logf func(string, ...any), format string, args []any) {
	files := l.current.Load().files
	if len(files) == 0 {
		logf(format, args...)
		return
	}
	logf("%s", files.Text(fmt.Sprintf(format, args...)))
}
