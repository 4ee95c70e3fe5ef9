package broker

// Logger receives the broker's log lines. It must be safe for concurrent use. Debug and Trace report whether those
// levels are on, so that the broker can skip formatting their lines.
type Logger interface {
	Noticef(format string, args ...any)
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
	Debugf(format string, args ...any)
	Tracef(format string, args ...any)
	Debug() bool
	Trace() bool
}

// silent is the default Logger.
type silent struct{}

func (silent) Noticef(string, ...any) {}
func (silent) Warnf(string, ...any)   {}
func (silent) Errorf(string, ...any)  {}
func (silent) Debugf(string, ...any)  {}
func (silent) Tracef(string, ...any)  {}
func (silent) Debug() bool            { return false }
func (silent) Trace() bool            { return false }
