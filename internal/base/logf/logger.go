package logf

// Logger receives log lines. core/broker.Logger, its public form, documents it.
type Logger interface {
	Noticef(format string, args ...any)
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
	Debugf(format string, args ...any)
	Tracef(format string, args ...any)
	Debug() bool
	Trace() bool
}
